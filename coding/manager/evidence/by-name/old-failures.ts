/** Decides what a check that fails shows about a change, if the check failed on the base commit too. */
import type { TestComparison } from "../../../contract/evidence.ts";
import { printable } from "../../../contract/printable.ts";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { namesFailedTest } from "../check-output.ts";
import { type CheckResult, type FullRun, hasPassed } from "../check.ts";
import { compareFailures } from "../compare-runs.ts";
import { excerptOfFailure } from "../excerpt.ts";
import { languageOf } from "../observe/file-kinds.ts";
import type { Project } from "../observe/project.ts";
import { compareReports } from "./compare.ts";
import { type TestReport, countOf } from "./report.ts";

const OUTPUT_CHARACTERS = 8000;
const LANGUAGES_WITH_REPORTERS: readonly unknown[] = ["javascript", "python", "go"];

/** A check that ran with reports. Its `run` ignores the old failures. */
export type ReportedResult = CheckResult & { readonly report: TestReport };

export const isReported = <Result extends CheckResult>(result: Result): result is Result & ReportedResult =>
  result.report !== undefined;

/** Whether it is worth running a check that failed again, with reports. */
export function mayGiveReport({ report }: TeamCommand, { kinds }: Project, run: FullRun): boolean {
  if (report === false || run.status !== "failed" || run.exitCode === undefined) return false;
  if (typeof report === "object") return true;
  return namesFailedTest(run) && [...kinds.keys()].some((path) => LANGUAGES_WITH_REPORTERS.includes(languageOf(path)));
}

/** A report that explains nothing is of no use, unless it can tell the user what is wrong with one that they declared. */
export function asBaseline({ report: declared }: TeamCommand, report: TestReport | undefined): TestReport | undefined {
  if (report === undefined) return undefined;
  const hasProblem = typeof declared === "object" && report.gaps.length > 0;
  return countOf(report.tests, "failed") > 0 || hasProblem ? report : undefined;
}

/** Returns how the command would have ended by itself, or nothing if the report does not show that. */
export function withOldFailures(result: CheckResult): CheckResult | undefined {
  const { run, report } = result;
  const hasNotFinished = !hasPassed(run) && run.exitCode === undefined;
  if (report === undefined || hasNotFinished) return result;
  const failed = report.tests.filter(({ outcome }) => outcome === "failed");
  if (failed.length === 0) return hasPassed(run) && report.tests.length > 0 ? result : undefined;
  const failures = failed.map(({ name }) => name);
  const counts = run.counts && { ...run.counts, failed: failed.length };
  return { ...result, run: { ...run, status: "failed", reason: "tests fail", exitCode: 1, counts, failures } };
}

/** Where the coder has something to fix, the comparison has the output, because the plain run may have stopped before. */
export function compareRun(before: TestReport, { run, report }: ReportedResult): TestComparison {
  const comparison = compareReports(before, report);
  if (comparison.result !== "new-failures") return comparison;
  return { ...comparison, output: excerptOfFailure([run.output], OUTPUT_CHARACTERS) };
}

export const hasNoNewFailure = (comparison: Pick<TestComparison, "result"> | undefined): boolean =>
  comparison?.result === "no-new-failures" || comparison?.result === "unconfirmed";

/** The first doubt stays. */
export function withDoubt(comparison: TestComparison, reason: string | undefined): TestComparison {
  if (comparison.result !== "no-new-failures" || reason === undefined) return comparison;
  return { ...comparison, result: "unconfirmed", reason };
}

/** Describes a run with new failures, after a second one had none. */
export function flakyText({ newlyFailing, reason }: TestComparison): string {
  const [name] = newlyFailing.names;
  const what = name === undefined ? reason : `${printable(name)} failed`;
  return `${what}, but not in a second run, which did not measure lines`;
}

/** Checks a comparison against the runs of the command as it is, which have no added reporters. */
export function withPlainRuns(comparison: TestComparison, before: FullRun, after: FullRun): TestComparison {
  if (!hasNoNewFailure(comparison)) return comparison;
  const incomplete = (reason: string): TestComparison => ({ ...comparison, result: "incomplete", reason });
  if (after.exitCode === undefined) return incomplete(`the command did not finish: ${after.reason}`);
  if (comparison.stillFailing.count === 0) return incomplete("the command fails, but the report names no failed test");
  // After a fix, a runner that stops at its first failure gets as far as another one.
  const hasOthers = comparison.fixed.count === 0 && compareFailures(before, after) === "new";
  return hasOthers ? withDoubt(comparison, "the command's own output names other failures than before") : comparison;
}
