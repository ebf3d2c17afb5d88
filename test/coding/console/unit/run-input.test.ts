import { expect, test } from "vitest";
import { parseInput } from "../../../../console/web/runs/input.ts";
import { readWorkflow } from "../../../../shared/workflows/client/read-workflow.ts";

test("the console gives plain text as the task to a project's do.js", () => {
  const { source } = readWorkflow("coding/workflows/templates/do.js");
  expect(parseInput("404", "auto", source)).toEqual({ task: "404" });
  expect(parseInput('{"task":"x","pr":true}', "auto", source)).toEqual({ task: "x", pr: true });
});
