/** Decides what one run shows about a test that was added to a commit, by comparing it with a run without that test. */
import type { TestTrial } from "../../contract/review.ts";
import { countBuildErrors } from "./build-errors.ts";
import { type CheckResult, type FullRun, hasPassed } from "./check.ts";
import { compareFailures, doubtPrintedFailures } from "./compare-runs.ts";
import { excerptOfFailure } from "./excerpt.ts";

const OUTPUT_CHARACTERS = 1500;

export type Comparison = {
  /** The whole check, without the test. */
  readonly control: FullRun;
  readonly files: readonly string[];
  /** Whether the runner was given these files by name. */
  readonly isSelected: boolean;
  /** Whether the files have made the same check fail on another commit, which shows that it uses them. */
  readonly hasFailedElsewhere: boolean;
};

export const notRun = (reason: string): TestTrial => ({ result: "not-run", reason, output: "" });

/** Whether the command failed because of the test. The two results differ only in what the output looks like. */
export const hasFailed = ({ result }: TestTrial): boolean => result === "fails" || result === "does-not-build";

export function resultOfRun(checked: CheckResult, comparison: Comparison): TestTrial {
  const { run } = checked;
  const { control, files } = comparison;
  if (hasPassed(run)) return resultOfSuccess(checked, comparison);
  const output = excerptOfFailure([run.output], OUTPUT_CHARACTERS);
  // The command did not start, or was stopped.
  if (run.exitCode === undefined) return { ...notRun(run.reason ?? "the tests did not finish"), output };
  if (countBuildErrors(run.output, files) > countBuildErrors(control.output, files))
    return { result: "does-not-build", output };

  const failures = compareFailures(control, run);
  if (failures === "new") return { result: "fails", output };
  if (failures === "old" && hasMorePassed(control, run)) return { result: "passes", output: "" };
  return notRun("other tests fail, and the output does not show whether this one does");
}

/** A test that the check never ran has not passed. */
function resultOfSuccess({ run, observation }: CheckResult, comparison: Comparison): TestTrial {
  const { control, files, isSelected, hasFailedElsewhere } = comparison;
  const { status, reason = status, counts } = doubtPrintedFailures(control, run);
  if (status !== "passed") return notRun(reason);
  if ((counts?.skipped ?? 0) > (control.counts?.skipped ?? 0)) return notRun("the test runner skipped it");
  const reads = observation?.reads;
  const mayHaveRead = reads === undefined || files.some((path) => reads.files.has(path));
  const isUsed = mayHaveRead && (hasFailedElsewhere || reads?.isSelective === true);
  const hasRun = isSelected || hasMorePassed(control, run) || isUsed;
  return hasRun ? { result: "passes", output: "" } : notRun("nothing shows that the test command runs that file");
}

const hasMorePassed = (control: FullRun, run: FullRun): boolean =>
  (run.counts?.passed ?? 0) > (control.counts?.passed ?? Infinity);
