import { expect, test } from "vitest";
import { comparisonFacts } from "../../../../coding/contract/evidence-text.ts";

test.each([
  [{ exitCode: 1, reason: "exit code 1" }, "good", "failed"],
  [{ reason: "stopped (timeout)" }, "warn", "FAILED: stopped (timeout)"],
])("a check of the base commit that failed with %j is shown as %s: %s", (how, tone, text) => {
  const before = { status: "failed", output: "", ...how };
  expect(comparisonFacts({ before })).toEqual([{ tone, text: `Before the change: ${text}` }]);
});
