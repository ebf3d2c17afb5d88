/** Reads what an exit code does not tell from the output of test runners and shells. */
import type { CheckRun } from "../../contract/evidence.ts";
import { stripVTControlCharacters } from "node:util";
import { findFilter } from "./filters.ts";

/** A shell, `make`, `env`, Python or a package manager could not start a program. */
const MISSING = [
  /^(?:\S*\/)?(?:ba|da|z)?sh: (?:line )?(?:\d+: )?(?:exec: )?(\S+): (?:command )?not found$/,
  /^\S+: (?:line )?\d+: (?:exec: )?(\S+): (?:command )?not found$/,
  /^(?:make(?:\[\d+\])?|\S*env): ['‘]?([^\s'’]+)['’]?: (?:No such file or directory|Command not found)$/,
  /^\S*python[\d.]*: No module named (\S+)$/,
  /^pyenv: (\S+): command not found$/,
  /^error: Failed to spawn: `(\S+)`$/,
  /^error: (?:no such command:|linker) `(\S+)`/,
  /^bwrap: execvp (\S+): /,
  /^(?:npm (?:error|ERR!) )?npx canceled due to missing packages.*\["(\S+?)"/,
];
/** A failing test may print such a line too, but then more follows. */
const LAST_LINES = 8;

const NO_TESTS =
  /^(?:[#ℹ] pass 0|running 0 tests|Ran 0 tests| *0 passing|No test(?:s|s were| files) found|\[INFO\] (?:Tests are skipped|No tests to run))\b|\[no test(?: files|s to run)\]|^\t\S+\t\tcoverage: |\bno tests ran\b|^[= ]*\d+ skipped in |^ *Tests:? +\d+ skipped(?:, \d+ total| \(\d+\))$/m;
const SOME_TESTS =
  /^(?:[#ℹ] pass|Ran) [1-9]|^ok +\t(?!.*no tests to run)|\b[1-9]\d* pass(?:ed|ing)\b|^--- PASS|\bTests run: [1-9]/m;

/** The summaries of CTest, GoogleTest, Meson, Automake, Catch2 and doctest. */
const C_TESTS =
  /^(?:100% tests passed|\[ {2}PASSED {2}\] [1-9]|Ok: +[1-9]|# PASS: +[1-9]|All tests passed \(|\[doctest\] Status: SUCCESS)/m;
/** Such as `ok  \texample.com/app\t0.1s`. */
const GO_PACKAGE = /^ok +\t(\S+)(?!.*no tests to run)/gm;
/** Such as `Running unittests src/lib.rs (target/debug/deps/app-1f2e3d4c5b6a7988)`. */
const RUST_CRATE = /^ *Running unittests .*\/(\w+)-[\da-f]{16}\)$/gm;
/** Such as `Running tests/parse.rs (target/debug/deps/parse-1f2e3d4c5b6a7988)`. */
const RUST_TEST_PROGRAM = /^ *Running (\S+\.rs) \(/gm;
/** Such as `1/2 Test #1: parse ....   Passed`. */
const CTEST_TEST = /^ *\d+\/\d+ Test +#\d+: (\S+) \.* +Passed/gm;
/** Such as `1/2 app:unit / parse   OK   0.01s`. */
const MESON_TEST = /^ *\d+\/\d+ (?:.*[ :])?([^\s:]+) +OK +[\d.]+s$/gm;
/** Such as `[INFO] Running com.example.AppTest`. */
const MAVEN_CLASS = /^(?:\[INFO\] )?Running (?:\w+\.)*([A-Z]\w*)(?:\$\w+)*$/gm;
const RUST_SUMMARY = /^test result: ok\. [1-9]/m;

export const plainText = (output: string): string => stripVTControlCharacters(output).replaceAll("\r\n", "\n");

/** Limits the time that patterns take on very long lines. */
const startsOfLines = (output: string): string => plainText(output).replaceAll(/^(.{300}).+$/gm, "$1");

/** Returns the program that the end of one output stream says is missing. */
export function missingProgram(output: string): string | undefined {
  const lines = plainText(output)
    .split("\n")
    .filter((line) => line.trim() !== "" && line.length < 500);
  return lines.slice(-LAST_LINES).flatMap((line) => MISSING.flatMap((pattern) => pattern.exec(line)?.[1] ?? []))[0];
}

/** Whether a known test runner says that no test passed, and none says otherwise. */
export function ranNoTests(output: string): boolean {
  const text = startsOfLines(output);
  return NO_TESTS.test(text) && !SOME_TESTS.test(text) && !C_TESTS.test(text);
}

/** How Maven, Minitest, RSpec, PHPUnit and CTest count failures, such as `Tests run: 3, Failures: 1`. */
const COUNTED_FAILURES =
  /\b(?:Failures|Errors): [1-9]|\d (?:assertions|examples?), (?:0 failures, )?[1-9]\d* (?:failure|error)|\b[1-9]\d* tests failed/;

/** Whether a known test runner says that a test failed. */
export function namesFailedTest({ failures, counts, output }: CheckRun): boolean {
  return failures !== undefined || (counts?.failed ?? 0) > 0 || COUNTED_FAILURES.test(startsOfLines(output));
}

/** What known test runners say that they ran. */
export type Report = {
  readonly ranRustTests: boolean;
  /** The import paths of Go packages, and the names of Rust crates. */
  readonly testedPackages: ReadonlySet<string>;
  /** The names of Java classes, without their packages. */
  readonly testedClasses: ReadonlySet<string>;
  /** The paths of Cargo's integration tests in their packages, and the names of the tests of CTest and Meson. */
  readonly testedPrograms: ReadonlySet<string>;
  /** What shows that a filter chose among the tests, such as `--grep` or `2 deselected`. */
  readonly filter: string | undefined;
};

export function readReport(command: string, output: string): Report {
  const text = startsOfLines(output);
  const names = (...patterns: RegExp[]): Set<string> =>
    new Set(patterns.flatMap((pattern) => [...text.matchAll(pattern)].flatMap(([, name]) => name ?? [])));
  return {
    ranRustTests: RUST_SUMMARY.test(text),
    testedPackages: names(GO_PACKAGE, RUST_CRATE),
    testedClasses: names(MAVEN_CLASS),
    testedPrograms: names(RUST_TEST_PROGRAM, CTEST_TEST, MESON_TEST),
    filter: findFilter(`${command}\n${text}`),
  };
}

/** The summary lines of pytest, Jest, Vitest, Cargo and Mocha. */
const SUMMARY = /^(?:=* ?\d+ \w+.* in [\d.]+ ?s|\s*Tests:? +\d+ |test result: |\s*\d+ (?:passing|pending|failing)\b)/;
/** The summary lines of Node's test runner and TAP. */
const TALLY = /^[#ℹ] (pass|fail|skip)(?:ped)? +(\d+)$/;
const COUNTS = {
  pass: "passed",
  fail: "failed",
  erro: "failed",
  skip: "skipped",
  pend: "skipped",
  igno: "skipped",
  dese: "skipped",
  filt: "skipped",
} as const;
/** Such as `[ERROR] AddTest.adds -- Time elapsed: 0.01 s <<< FAILURE!`, but not the same line for its whole class. */
export const MAVEN_FAILED_TEST =
  /^(?:\[ERROR\] )?(?!\[ERROR\]|Tests run:)(\S.{0,250}?)(?: --| ) Time elapsed: [^<]{1,30}<<< (?:FAILURE|ERROR)!$/;
/** How Go, pytest, unittest, Cargo, Node, Jest, Vitest, Mocha and Maven name a test that failed. */
const FAILURES = [
  /^\s*--- FAIL: (\S+)/,
  /^FAIL\t(\S+ \[\w+ failed\])/,
  /^(?:FAILED|ERROR) (\S+?\.py.*?)(?: - |$)/s,
  /^(?:FAIL|ERROR): (\w+ \(.*\))/,
  /^test (.+) \.\.\. FAILED$/,
  /^\s*not ok \d+ (?:- )?(.+)/,
  /^\s*✖ (.+) \([\d.]+ms\)$/,
  /^\s*● (?!Console$)(.+)/,
  /^ FAIL {2}(.+)/,
  /^ {4,}\d+\) (.+)/,
  MAVEN_FAILED_TEST,
];

/** Returns the counts and the names of failed tests, as far as a known test runner printed them. */
export function readResults(output: string): Pick<CheckRun, "counts" | "failures"> {
  const lines = plainText(output).split("\n");
  const pairs = lines.flatMap((line) => {
    if (line.length >= 300) return [];
    const [, word, number] = TALLY.exec(line) ?? [];
    if (word !== undefined) return [[word, number]];
    return SUMMARY.test(line)
      ? [...line.matchAll(/(\d+) (pass|fail|erro|skip|pend|igno|dese|filt)/g)].map((match) => [match[2], match[1]])
      : [];
  });
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const [word, number] of pairs) counts[COUNTS[word as keyof typeof COUNTS]] += Number(number);
  const failures = lines.flatMap((line) => FAILURES.flatMap((pattern) => pattern.exec(line)?.[1] ?? []));
  return { ...(pairs.length > 0 && { counts }), ...(failures.length > 0 && { failures }) };
}
