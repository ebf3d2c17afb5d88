import { expect, test } from "vitest";
import { excerptOfFailure } from "../../../../coding/manager/evidence/excerpt.ts";

const NOISE = "some other line\n".repeat(400);

test.each([
  "AssertionError [ERR_ASSERTION]: 3 == 4",
  'Exception in thread "main" java.lang.IllegalStateException: closed',
  "add.c:3:1: error: expected ';'",
  "error[E0308]: mismatched types",
  "panic: runtime error: index out of range",
  "thread 'adds' panicked at src/lib.rs:2:1:",
  "[ERROR] AddTest.adds -- Time elapsed: 0.012 s <<< FAILURE!",
  "E       assert 3 == 4",
])("a long excerpt starts with %s, and keeps the end", (error) => {
  const lines = excerptOfFailure([`${NOISE}${error}\n${NOISE}the end`, ""], 4000).split("\n");
  expect([lines[0], lines.at(-1)]).toEqual([error, "the end"]);
});

test("an error that a passing test logged does not hide the failure's", () => {
  const output = `Error: expected\n${NOISE}  1 failing\nTypeError: the cause\n${NOISE}`;
  expect(excerptOfFailure([output, ""], 4000)).toMatch(/^TypeError: the cause\n/);
});

test("without a known error, the excerpt starts as the standard error does", () => {
  expect(excerptOfFailure([NOISE, `no database\n${NOISE}`], 4000)).toMatch(/^no database\n/);
});

test("a short output is unchanged", () => {
  expect(excerptOfFailure(["starting", "Error: no"], 4000)).toBe("starting\nError: no");
});

test("the excerpt of a file that node --test cannot load starts with the cause", () => {
  const cause = "# SyntaxError: The requested module './helpers.js' does not provide an export named 'make'";
  const report = "not ok 1 - a.test.js\n  ---\n  exitCode: 1\n  error: 'test failed'\n  code: 'ERR_TEST_FAILURE'";
  const output = `${NOISE}${cause}\n# Node.js v22.12.0\n# Subtest: a.test.js\n${report}\n${NOISE}`;
  expect(excerptOfFailure([output, ""], 1500).split("\n")[0]).toBe(cause);
});

test.each(["INFO", "ERROR"])("Maven's advice is left out after [%s] BUILD FAILURE", (level) => {
  const failure = `[ERROR]   SumTest.adds:1 expected:<3> but was:<-1>\n[${level}] BUILD FAILURE`;
  const advice = "[ERROR] Re-run Maven using the -X switch to enable full debug logging.";
  expect(excerptOfFailure([`${failure}\n${advice}\n`], 4000)).toBe(failure);
});
