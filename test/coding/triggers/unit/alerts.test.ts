import { expect, test } from "vitest";
import { readPage } from "../../../docs/pages.ts";

test("the alerts of the trigger listener use metrics that exist", () => {
  const named = readPage("deploy/rules.yml").match(/\bcotal_triggers_\w+/g) ?? [];
  expect(named).toContain("cotal_triggers_unread_repositories");
  expect(named.filter((name) => !readPage("docs/reference/metrics.md").includes(`\`${name}\``))).toEqual([]);
});
