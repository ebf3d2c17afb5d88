/**
 * Tells a test that does not build from one that fails. A test does not build if it has a syntax error, or uses a module
 * or a name that does not exist. The same errors in the code under test are real failures, so where a language finds
 * them only at run time, the file in which they occur decides.
 *
 * This is a guess from text, so it never dismisses a reviewer's finding. It keeps one attempt from ranking lower because it
 * lacks another's names, and keeps a broken test from counting as proof if its reviewer cannot be asked about it.
 */
import { basename } from "node:path";
import { plainText } from "./check-output.ts";

/** What compilers and test runners print if they cannot load or compile a test. */
const BUILD_ERRORS = [
  // Go and Cargo
  /^FAIL\t\S+ \[(?:build|setup) failed\]/,
  /^error: could not compile /,
  // Maven, Gradle and TypeScript
  /COMPILATION ERROR|^> Compilation failed|\berror TS\d+:/,
  // A C compiler or linker, such as `test.c:3:5: error: expected ';'`
  /^\S+:\d+:\d+: (?:fatal )?error: |: undefined reference to /,
  // pytest and unittest
  /^_* ?ERROR collecting |Failed to import test module/,
  // Jest, Vitest, Mocha and Node
  /Test suite failed to run|Failed Suites \d|Exception during run: /,
  /ERR_MODULE_NOT_FOUND|Cannot find (?:module|package) '|does not provide an export named|Named export '\w+' not found/,
  // RSpec, Ruby, PHP and Perl
  /An error occurred while loading|\(LoadError\)|Parse error: |Can't locate \S+ in @INC|had compilation errors/,
];

/** Errors that are the test's fault only if they occur in its own file. */
const NAME_ERRORS = [
  // JavaScript, such as `TypeError: sum.add is not a function`, but not `parse(...).map is not a function`
  /\bSyntaxError(?: \[Error\])?: /,
  /(?:ReferenceError(?: \[Error\])?: |error: ')[\w$]+ is not defined\b/,
  /(?:TypeError(?: \[Error\])?: |error: ')(?:\(0 ?, )?[\w$.]+\)? is not a (?:function|constructor)\b/,
  // Python, Ruby and PHP
  /\b(?:NameError|ImportError|ModuleNotFoundError|IndentationError): |AttributeError: module '/,
  /undefined (?:local variable or )?method .* for (?:main|module|class)|Call to undefined (?:function|method)/,
];
/** An assertion may quote an error, as in `AssertionError: expected not to throw, but got SyntaxError: …`. */
const FAILED_ASSERTION = /AssertionError/;

/** Python lists the innermost call last, above the error: `File "tests/test_sum.py", line 3`. */
const PYTHON_FRAME = /^\s*File "([^"]+)", line \d+/;
/** Such as `at add (file:///app/sum.js:3:9)`, `❯ sum.test.js:3:9` or `tests/test_sum.py:3: NameError`. */
const LOCATION = /([^\s():'"]+\.[a-z]{1,4}):\d+/;
/** Above a syntax error, Node prints only the file and the line, as in `file:///app/sum.test.js:3`. */
const NODE_HEADING = /^(?:# )?(?:file:\/\/)?(\/\S+):\d+$/;
const LIBRARY = /node_modules|site-packages|\/gems\//;
/** pytest repeats an error in its summary, far from its location. */
const SUMMARY_LINE = /^(?:FAILED|ERROR) \S+\.py/;

const LINES_ABOVE = 6;
const LINES_BELOW = 12;
const MAX_LINE_LENGTH = 500;

/** Counts the signs that the tests in these files did not build. */
export function countBuildErrors(output: string, testFiles: readonly string[]): number {
  const lines = plainText(output)
    .split("\n")
    .map((line) => line.slice(0, MAX_LINE_LENGTH));
  const testNames = new Set(testFiles.map((path) => basename(path)));
  return lines.filter((line, index) => {
    if (BUILD_ERRORS.some((pattern) => pattern.test(line))) return true;
    if (SUMMARY_LINE.test(line) || FAILED_ASSERTION.test(line) || !NAME_ERRORS.some((pattern) => pattern.test(line)))
      return false;
    return testNames.has(basename(fileOfError(lines, index) ?? ""));
  }).length;
}

/** Returns the file in which the error on this line occurred. */
function fileOfError(lines: readonly string[], index: number): string | undefined {
  const above = lines.slice(Math.max(0, index - LINES_ABOVE), index).toReversed();
  const named = above.flatMap((line) => (PYTHON_FRAME.exec(line) ?? NODE_HEADING.exec(line))?.[1] ?? [])[0];
  if (named !== undefined) return named;
  const below = lines.slice(index, index + LINES_BELOW);
  return below.flatMap((line) => LOCATION.exec(line)?.[1] ?? []).find((file) => !LIBRARY.test(file));
}
