/** Shortens what a check printed. The end has a runner's summary, but the cause of a failure can be far above it. */
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import { MAVEN_FAILED_TEST, plainText } from "./check-output.ts";

const OMISSION = "…\n";
/** What is left of a line whose start was cut off. */
const PARTIAL_LINE = /^….{0,200}\n/;
/** A question shows this much of the output in full, and at least this much of its start otherwise. */
const SHOWN_CHARACTERS = 1000;
const SHOWN_START_CHARACTERS = 200;
const ERROR_LINES = 8;
const ERROR_CHARACTERS = 800;

/** Where a runner starts to report a failure, such as `not ok 1 - adds` or `=== FAILURES ===`. */
const FAILURE_REPORT =
  /^\s*(?:not ok |--- FAIL|FAIL\b|● (?!Console)|✖ |\d+ failing|=+ (?:FAILURES|ERRORS) =|failures:)/;
/** Maven's advice after any failure, such as `[ERROR] Re-run Maven using the -X switch …`, and the frame around it. */
const MAVEN_BOILERPLATE =
  /^\[(?:ERROR|INFO)\] ?(?:-*|-> \[Help \d+\]|\[Help \d+\] http.*|(?:Total time|Finished at): .*|(?:To see the full stack trace|Re-run Maven using|For more information about the errors|After correcting the problems| {2}mvn <\w+> -rf|Please refer to |See .* for the individual test results|See dump files).*)(?:\n|$)/gm;
/** Maven 3.10 logs it as an error, and earlier versions as information. */
const MAVEN_FAILURE = /\[(?:ERROR|INFO)\] BUILD FAILURE/;
const ERROR_STARTS = [
  // `TypeError: a is not a function`, `java.io.IOException: closed`, or one of those in a TAP comment
  /^\s*(?:# )?(?:Uncaught |Exception in thread ".*" )?[\w.$]*(?:Error|Exception)(?: \[\w+\])?(?::|$)/,
  // `error[E0308]: mismatched types`, `add.c:3:1: error: expected ';'`, `a.ts(1,2): error TS2322: …`
  /(?:^\s*|: )(?:fatal )?error(?:\[\w+\]| TS\d+)?: /,
  // Go, Rust, pytest and Maven
  /^(?:panic: |\s*--- FAIL: |thread '.*' .*panicked at |E {3}|\[ERROR\] )/,
];
/** All that `node --test` reports about a file that crashed. The cause is in the comments above that report. */
const NO_CAUSE = "error: 'test failed'";
const SEARCHED_LINE_CHARACTERS = 300;

/** Returns up to `maxCharacters` of the end of each stream. */
export function excerptOfSuccess(streams: readonly string[], maxCharacters: number): string {
  return streams
    .map((text) => keepEnd(plainText(text).trim(), maxCharacters, "…").replace(PARTIAL_LINE, OMISSION))
    .join("\n")
    .trim();
}

/** Like `excerptOfSuccess`, but a long excerpt starts with the first error. */
export function excerptOfFailure(streams: readonly string[], maxCharacters: number): string {
  const texts = streams.map((text) => withoutBoilerplate(plainText(text)).trim());
  const ends = excerptOfSuccess(texts, maxCharacters);
  if (ends.length <= SHOWN_CHARACTERS) return ends;
  const lines = texts.join("\n").split("\n");
  const start = findFirstError(lines);
  // An error in an unknown format is most likely at the start of the standard error.
  const error = start === undefined ? (texts.findLast((text) => text !== "") ?? "").split("\n") : lines.slice(start);
  const head = keepStart(error.slice(0, ERROR_LINES).join("\n").trim(), ERROR_CHARACTERS, "…");
  const position = ends.indexOf(keepStart(head, SHOWN_START_CHARACTERS));
  if (position >= 0 && position < SHOWN_START_CHARACTERS) return ends;
  return `${head}\n${ends.startsWith(OMISSION) ? "" : OMISSION}${ends}`;
}

/** The terminal shows only the last lines, which Maven would fill with the same advice every time. */
const withoutBoilerplate = (text: string): string =>
  MAVEN_FAILURE.test(text) ? text.replaceAll(MAVEN_BOILERPLATE, "") : text;

/** Tests that pass can log errors too, so one in the report of a failure comes first. */
function findFirstError(lines: readonly string[]): number | undefined {
  const starts = lines.map((line) => line.slice(0, SEARCHED_LINE_CHARACTERS));
  const failedInMaven = starts.findIndex((line) => MAVEN_FAILED_TEST.test(line));
  if (failedInMaven >= 0) return failedInMaven;
  const isError = (line: string): boolean =>
    line.trim() !== NO_CAUSE && ERROR_STARTS.some((pattern) => pattern.test(line));
  const report = starts.findIndex((line) => FAILURE_REPORT.test(line));
  const inReport = starts.findIndex((line, index) => index >= report && isError(line));
  return [inReport, starts.findIndex(isError), report].find((index) => index >= 0);
}
