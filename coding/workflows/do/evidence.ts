/** Decides what the manager's evidence about a change means for the task. */
import { notCopiedText } from "../../contract/check-text.ts";
import { hasOnlyOldFailures } from "../../contract/comparison-text.ts";
import { testNamesText } from "../lib/test-names.ts";
import { endOf, paragraphs } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import { type Setback, setback, setbackForUser } from "./job.ts";

const WORKTREE_HINT =
  "If they pass in your checkout, they may need a file that Git ignores (list it in .worktreeinclude) or a variable " +
  "of your shell (list it under the command's env in cotal.yaml). Then start a new task.";

/** Returns what the evidence holds against a change, if anything. The first objection is the one to fix first. */
export function objectionTo(
  change: Change,
  checkLabel: string | null,
  passedInPullRequest: boolean,
): Setback | undefined {
  const objection = conflictMarkers(change) ?? hookRefusal(change);
  // `old-failures.ts` decides about these, after the review.
  if (hasOnlyOldFailures(change.evidence.tests) && !passedInPullRequest) return objection;
  return objection ?? failedTests(change, checkLabel, passedInPullRequest);
}

function conflictMarkers(change: Change): Setback | undefined {
  const paths = change.evidence.findings.filter(({ kind }) => kind === "conflict-marker").map(({ path }) => path);
  return paths.length === 0 ? undefined : setback("files have conflict markers", paths.join("\n"), change);
}

function hookRefusal(change: Change): Setback | undefined {
  const { refusal } = change.evidence;
  if (refusal === undefined) return undefined;
  const problem = `a Git hook refuses the commit's ${refusal.of}`;
  // The coder has already had several tries at a refused message.
  const needsUser = refusal.cannotRun || refusal.of === "message";
  return needsUser ? setbackForUser(problem, refusal.output, change) : setback(problem, refusal.output, change);
}

export function failedTests(
  change: Change,
  checkLabel: string | null,
  passedInPullRequest: boolean,
): Setback | undefined {
  const { tests } = change.evidence;
  if (tests?.after === undefined || !hasFailed(tests.after)) return undefined;
  const printed = tests.byName?.output ?? tests.after.output;
  const output = paragraphs(testNamesText(tests.byName), printed + ignoredFilesText(change));
  if (tests.after.status === "cannot-run") {
    return setbackForUser(`the tests cannot run (${checkLabel})`, `${output}\n${tests.after.reason}`, change);
  }
  // If the pull request passes, this revision broke the tests, whatever they did on its base.
  if (tests.failsAsBefore === true && !passedInPullRequest) {
    return setbackForUser(
      `the tests fail, as they did before the change (${checkLabel})`,
      paragraphs(output, tests.notCopied === undefined ? "" : notCopiedText(tests.notCopied), WORKTREE_HINT),
      change,
    );
  }
  return setback(`the tests fail (${checkLabel})`, output, change);
}

function ignoredFilesText({ ignored = [] }: Change): string {
  if (ignored.length === 0) return "";
  return `\n\nThe tests ran without these files, which Git ignores: ${endOf(ignored.join(", "), 500)}`;
}

function hasFailed({ status }: Cotal.CheckRun): boolean {
  return status === "failed" || status === "cannot-run";
}

/** Whether the change was tested, and its tests did not fail. */
export function hasWorkingTests({ evidence: { tests } }: Change): boolean {
  return tests?.after !== undefined && !hasFailed(tests.after);
}

export function mayHaveSecret({ evidence }: Change): boolean {
  return evidence.findings.some(({ kind }) => kind === "secret");
}
