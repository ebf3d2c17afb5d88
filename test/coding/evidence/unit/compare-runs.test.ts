/** Whether a change's failures are those that its base already had. */
import { expect, test } from "vitest";
import { doubtPrintedFailures, failsAsBefore } from "../../../../coding/manager/evidence/compare-runs.ts";

test.each([
  ["make: *** [Makefile:2: test] Error 1", "make: *** [Makefile:3: test] Error 1", [], false],
  ["10:00:01 /one/a.c:7 failed in 0.3s", "10:00:09 /two/a.c:7 failed in 12 ms", [], true],
  ["/one/a.c:7 failed", "/one/b.c:7 failed", [], false],
  ["seed 1", "seed 2", ["adds"], true],
])("%j and then %j, with the failed tests %j, are the same failure: %s", (before, after, failures, expected) => {
  const run = (output) => ({ status: "failed", output, failures });
  expect(failsAsBefore(run(before), run(after))).toBe(expected);
});

test.each([
  ["FAILED: 0", "FAILED: adds (at line 3)\nFAILED: 1", "unconfirmed"],
  ["ok 1", "not ok 1", "unconfirmed"],
  ["", "FAILED: 0", "passed"],
  ["", "not ok 1 # TODO", "passed"],
  ["FAIL on purpose", "FAIL on purpose", "passed"],
])("exit code 0 with %j and then %j is %s", (before, after, status) => {
  const run = (output) => ({ status: "passed", output });
  expect(doubtPrintedFailures(run(before), run(after)).status).toBe(status);
});
