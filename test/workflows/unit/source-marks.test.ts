import { expect, test } from "vitest";
import { ScheduleRow } from "../../../shared/workflows/rows/runs.ts";

const FIELDS = {
  schedule: "s",
  name: "s",
  createdBy: "local.a",
  cron: "* * * * *",
  timeZone: "UTC",
  overlap: false,
  starterUid: "u",
};
const BUDGET = '@budget (upgrade the workflow host) {"tokens":5}\n';
const LANGUAGE = "@language 2 (upgrade the workflow host)\n";

test.each([
  ["", "1", undefined],
  [BUDGET, "1", { tokens: 5 }],
  [LANGUAGE, "2", undefined],
  [BUDGET + LANGUAGE, "2", { tokens: 5 }],
])("a stored schedule whose source starts with %j keeps its language and budget", (marks, language, budget) => {
  const row = ScheduleRow.parse({ v: 1, ...FIELDS, program: { source: `${marks}log(1);`, input: 7 } });
  expect(row).toEqual({ v: 2, ...FIELDS, language, budget, program: { source: "log(1);", input: 7 } });
  expect(ScheduleRow.parse(row)).toEqual(row);
});
