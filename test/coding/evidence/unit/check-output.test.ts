import { expect, test } from "vitest";
import { ranNoTests, readResults } from "../../../../coding/manager/evidence/check-output.ts";
import { compareFailures } from "../../../../coding/manager/evidence/compare-runs.ts";

const counts = { passed: 3, failed: 1, skipped: 2 };

test.each([
  [
    "pytest",
    "FAILED tests/test_a.py::test_b - assert 1\n=== 1 failed, 3 passed, 2 skipped in 0.12s ===",
    "tests/test_a.py::test_b",
  ],
  [
    "Jest",
    "  ● sum › adds\nTest Suites: 1 failed, 1 total\nTests:       1 failed, 2 skipped, 3 passed, 6 total",
    "sum › adds",
  ],
  [
    "Vitest",
    " FAIL  a.test.ts > adds\n Test Files  1 failed (1)\n      Tests  1 failed | 3 passed | 2 skipped (6)",
    "a.test.ts > adds",
  ],
  ["Mocha", "    1) adds\n\n  3 passing (5ms)\n  2 pending\n  1 failing\n\n  1) sum", "adds"],
  ["Cargo", "test adds ... FAILED\ntest result: FAILED. 3 passed; 1 failed; 2 ignored; 0 measured", "adds"],
])("the output of %s gives its counts and failures", (_, output, failure) => {
  expect([readResults(output), ranNoTests(output)]).toEqual([{ counts, failures: [failure] }, false]);
});

test.each([
  ["?   \texample.com/a\t[no test files]", true],
  ["?   \texample.com/a\t[no test files]\nok  \texample.com/b\t0.01s", false],
  ["running 0 tests\ntest result: ok. 0 passed; 0 failed", true],
  ["=== 4 skipped in 0.01s ===", true],
  ["All done", false],
])("%j says that no test ran: %s", (output, expected) => {
  expect(ranNoTests(output)).toBe(expected);
});

const LONG = "x".repeat(400);
const failed = (output: string) => ({ status: "failed", output, ...readResults(output) }) as const;

test.each([
  ["fewer failures", "not ok 1 - a\nnot ok 2 - b", "not ok 1 - b", "old"],
  ["another message", "FAILED a.py::b - one", `FAILED a.py::b - ${LONG}`, "old"],
  ["a long name with another end", `not ok 1 - ${LONG}a`, `not ok 1 - ${LONG}b`, "new"],
  ["another parameter", "FAILED a.py::b[c d]", "FAILED a.py::b[c e]", "new"],
  ["a higher count", "# fail 1", "# fail 2", "new"],
  ["a package that stops compiling", "--- FAIL: A", "--- FAIL: A\nFAIL\tb [build failed]", "new"],
  ["one name twice", "--- FAIL: A", "--- FAIL: A\n--- FAIL: A", "unknown"],
])("failures are compared with those of the base: %s", (_, before, after, expected) => {
  expect(compareFailures(failed(before), failed(after))).toBe(expected);
});
