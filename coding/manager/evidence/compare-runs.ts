/** Compares how the tests ended before and after a change. */
import type { CheckRun } from "../../contract/evidence.ts";
import { withoutAddresses } from "./by-name/report.ts";
import { type FullRun, hasPassed } from "./check.ts";

/** Whether a failed run has a failure that `before` did not have. */
export function compareFailures(before: FullRun, after: FullRun): "old" | "new" | "unknown" {
  if (hasPassed(before) || hasNewlyFailedSuite(before, after)) return "new";
  if (before.isPartial === true || after.isPartial === true) return "unknown";
  const [known, found] = [occurrences(before), occurrences(after)];
  const hasMore = (after.counts?.failed ?? 0) > (before.counts?.failed ?? Infinity);
  if (hasMore || [...found.keys()].some((name) => !known.has(name))) return "new";
  if (found.size === 0 && known.size > 0) return "new";
  // Two tests can share a name, but a runner can also print one name twice.
  return [...found].some(([name, count]) => count > (known.get(name) ?? 0)) ? "unknown" : "old";
}

/** A suite may fail without naming a test, while another one names the same tests as before. */
function hasNewlyFailedSuite(before: FullRun, { suites = [] }: FullRun): boolean {
  return suites.some((suite, index) => {
    const earlier = before.suites?.[index];
    return earlier !== undefined && hasPassed(earlier) && !hasPassed(suite);
  });
}

/** Without the names of failed tests, only the same output suggests the same failure. */
export function failsAsBefore(before: FullRun, after: FullRun): boolean {
  if (compareFailures(before, after) !== "old") return false;
  return occurrences(after).size > 0 || stableOutput(before) === stableOutput(after);
}

/** Leaves out directories, times, durations and memory addresses, which differ between runs. */
const stableOutput = ({ output }: FullRun): string =>
  withoutAddresses(output).replaceAll(
    /\/\S*\/|\b\d\d:\d\d:\d\d(?:\.\d+)?|\b\d+(?:\.\d+)? ?(?:ms|s|secs?|seconds)\b/g,
    "",
  );

function occurrences({ failures = [] }: FullRun): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of failures.map(withoutAddresses)) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}

/** A suite that exits early, or skips what it cannot load, still exits with 0. Such a run becomes `unconfirmed`. */
export function doubtLostTests(before: CheckRun["counts"], run: FullRun): FullRun {
  const { status, counts: after } = run;
  const ran = before === undefined ? 0 : before.passed + before.failed;
  if (status !== "passed" || before === undefined || ran === 0) return run;
  if (after === undefined) return { ...run, status: "unconfirmed", reason: "the command no longer reports any test" };
  return after.passed < ran && after.skipped > before.skipped
    ? { ...run, status: "unconfirmed", reason: "tests that ran before the change are now skipped" }
    : run;
}

/** Such as `FAILED: adds`, `--- FAIL: TestAdd` or `not ok 1`, but not `FAILED: 0` or a test that is marked as to do. */
const FAILURE_LINE = /^[ \t[-]*(?:FAIL(?:ED|URE)?\b(?![ :]*0\b)|not ok\b(?!.*# TODO))/gm;

/**
 * A hand-written runner, or a pipe, can exit with 0 although tests fail. Some tests print failures on purpose, so only
 * more of them than `before` had make the run `unconfirmed`.
 */
export function doubtPrintedFailures(before: FullRun, run: FullRun): FullRun {
  const printed = ({ output }: FullRun): number => output.match(FAILURE_LINE)?.length ?? 0;
  const counted = ({ counts }: FullRun): number => counts?.failed ?? 0;
  const hasMore = printed(run) > printed(before) || counted(run) > counted(before);
  if (run.status !== "passed" || !hasMore) return run;
  return { ...run, status: "unconfirmed", reason: "the command exits with 0, but its output reports new failures" };
}
