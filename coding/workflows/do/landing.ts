/** The stages "ask" and "land". */
import { hasOnlyOldFailures } from "../../contract/comparison-text.ts";
import { findingLine } from "../../contract/review-text.ts";
import { asStepError } from "../lib/errors.ts";
import { landChange } from "../lib/land.ts";
import { logUnsentNote } from "../lib/notes.ts";
import { paragraphs, startOf } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import { hasWorkingTests, mayHaveSecret } from "./evidence.ts";
import { PullRequestEnded } from "./forge.ts";
import { findHandEdits } from "./hand-edits.ts";
import { type Delivery, type Job, type Outcome, setback, summaryOf } from "./job.ts";
import { askAboutChange, askAboutSetback, noteIn } from "./questions.ts";
import { rebase } from "./rebase.ts";

/** What allows a change to land: the reviewer's verdict, or the user's choice to land it despite a setback. */
export type Permission = { readonly review: Cotal.Verdict } | { readonly isAnyway: true };
/** The result of the step `land`, or its error. */
type LandAttempt = Omit<Cotal.LandResult, "reason"> & {
  readonly reason?: Cotal.LandResult["reason"] | "unsigned" | "error";
};

const MAX_FINDINGS_LENGTH = 8000;

/** Returns nothing if the change may land. Fails the run if the user declines it without a note. */
export async function askToLand(job: Job, change: Change, review: Cotal.Verdict): Promise<Outcome | undefined> {
  // A secret cannot wait for a later decision: it would be pushed, or stay in the history after a later task removed it.
  if (isDecidedLater(job) && !mayHaveSecret(change) && !job.hasNewHandEdits) return undefined;
  const { approved, note, edits } = await askAboutChange(job, "accept", questionFor(job, change), { change, review });
  if (approved) logUnsentNote(note);
  if (edits !== undefined && (approved || note === null)) return edits;
  if (approved) {
    job.hasNewHandEdits = false;
    return undefined;
  }
  assert(note !== null, "you declined the change");
  return { ...setback("the change was declined with a note", ""), note };
}

/** People review an update in its pull request, and a task on an integration branch with the rest of its plan. */
export function isDecidedLater({ task, pullRequest }: Job): boolean {
  return pullRequest !== null || (task.partOfPlan?.integrationBranch ?? null) !== null;
}

function questionFor({ task, pullRequest }: Job, change: Change): string {
  if (!task.pr) return "Land this change?";
  if (change.pullRequest !== undefined) return `Update the pull request ${change.pullRequest} with this change?`;
  return pullRequest === null ? "Open a pull request for this change?" : "Update the pull request with this change?";
}

/** Lands or pushes a change. Asks the user about an obstacle that the coder cannot remove, such as a locked key. */
export async function land(job: Job, change: Change, permission: Permission): Promise<Outcome> {
  let isSigned = true;
  while (true) {
    const attempt = await tryToLand(job, change, permission, isSigned);
    const { reason, detail = "", conflicts = [] } = attempt;
    if (attempt.ended === true && job.pullRequest !== null) throw new PullRequestEnded(detail);
    if (attempt.hook !== undefined) return setback("a Git hook refuses the push", detail, change);
    if (attempt.landed || reason === "pull-request" || attempt.pushed !== undefined) {
      return deliveryOf(attempt as Cotal.LandResult, change);
    }
    if (reason === "conflict" || reason === "check-failed") {
      // Other commits caused this, so the same message as in the last round does not mean that the coder is stuck.
      job.lastSetback = null;
      return setback("the change does not work with newer commits", `${detail}\n${await rebase(job, change)}`);
    }
    assert(reason !== "no-changes", detail);

    const canLandUnsigned = reason === "unsigned";
    const problem = canLandUnsigned
      ? 'the commit could not be signed ("land anyway" lands it unsigned)'
      : "landing failed";
    const obstacle = setback(problem, [detail, ...conflicts].join("\n"), change);
    const decision = await askAboutSetback(job, obstacle, canLandUnsigned);
    const note = noteIn(decision);
    const edits = decision.kind === "retry" ? await findHandEdits(job, change) : undefined;
    if (note !== null) return { ...setback("landing failed", detail), note };
    if (decision.kind === "edited") return decision.round;
    if (decision.kind === "land-anyway") isSigned = false;
    if (edits !== undefined) return edits;
  }
}

async function tryToLand(job: Job, change: Change, permission: Permission, isSigned: boolean): Promise<LandAttempt> {
  const { task } = job;
  // Tests that already fail cannot be required to pass after a rebase, but the others can.
  const hasOldFailures = hasOnlyOldFailures(change.evidence.tests);
  const isChecked = "review" in permission || hasWorkingTests(change) || hasOldFailures;
  const destination = task.pr
    ? { via: "pr" as const, pullRequest: describePullRequest(job, permission) }
    : { check: isChecked ? (task.check ?? undefined) : undefined };
  try {
    const options = {
      squash: true,
      author: task.author ?? undefined,
      ...destination,
      target: task.partOfPlan?.integrationBranch ?? undefined,
      sign: isSigned ? undefined : (false as const),
    };
    return await landChange(change, options, hasOldFailures || task.allowOldFailures);
  } catch (thrown) {
    const { kind, message } = asStepError(thrown);
    return { landed: false, reason: kind === "unauthenticated" ? "unsigned" : "error", detail: message };
  }
}

function describePullRequest({ task, work, pullRequest }: Job, permission: Permission): Cotal.PullRequestOptions {
  const description =
    "review" in permission
      ? { summary: work.note ? summaryOf(work) : "", review: withFindings(permission.review) }
      : { summary: summaryOf(work) };
  const closedIssue = task.issue === null ? {} : { issue: task.issue };
  return { ...description, ...closedIssue, updateOnly: pullRequest !== null };
}

/** A pull request quotes only a verdict's feedback. */
function withFindings({ approved, feedback, findings = [] }: Cotal.Verdict): Cotal.Verdict {
  const list = findings.map((finding) => `- ${findingLine(finding)}`).join("\n");
  return { approved, feedback: paragraphs(feedback, startOf(list, MAX_FINDINGS_LENGTH)) };
}

function deliveryOf(result: Cotal.LandResult, change: Change): Delivery {
  // If landing had to rebase the change, it ran the tests again, and that result counts.
  const tests = result.tests ?? change.evidence.tests?.after?.status ?? null;
  const isCompared = result.tests === "failed" || change.evidence.tests?.byName?.result === "no-new-failures";
  const comparison = tests === "failed" && isCompared ? { noNewFailures: true as const } : {};
  return { kind: "delivered", result: { ...result, tested: tests !== null, tests, ...comparison }, change };
}
