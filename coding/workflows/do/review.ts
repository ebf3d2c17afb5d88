/** The stage "review": the reviewer reads the change, and then the project's own step runs. */
import { isBlockingBug, isBlockingOpinion, outcomeOf } from "../../contract/review-text.ts";
import { explained, review } from "../lib/findings.ts";
import { endOf } from "../lib/text.ts";
import { type Change, discardLaterEdits } from "../lib/worktrees.ts";
import { type Job, type Setback, setback, setbackForUser } from "./job.ts";
import { objectionsText, reviewerPrompt } from "./prompts.ts";
import { recordReproduced } from "./reproduced.ts";

const MAX_FEEDBACK_LENGTH = 8000;

/** The verdict also lists what earlier reviews have reproduced. */
export async function reviewChange(job: Job, change: Change): Promise<Cotal.Verdict> {
  const { task, reviewer, coderName } = job;
  const prompt = reviewerPrompt(job, change);
  const given = await review(reviewer, prompt, { change, check: task.check });
  const verdict = task.reviewerName === coderName ? { ...given, sameProgram: coderName } : given;

  recordReproduced(job, verdict.findings ?? []);
  if (job.reproduced.length === 0 || verdict.reviewed === false) return verdict;
  const others = (explained(verdict).findings ?? []).filter((finding) => !isBlockingBug(finding));
  return { ...verdict, findings: [...job.reproduced.map(({ finding }) => finding), ...others] };
}

/**
 * A reproduced finding goes to the coder. So does a blocking opinion, but only once for each file: two models can disagree
 * for ever, so the user decides after that.
 */
export function objectionOf(job: Job, verdict: Cotal.Verdict, change: Change): Setback | undefined {
  // The coder can do nothing about that.
  if (verdict.reviewed === false)
    return { ...setbackForUser("the reviewer could not review the change", verdict.feedback, change), review: verdict };
  const { findings = [] } = verdict;
  const files = findings.filter((finding) => isBlockingOpinion(finding)).map(({ file = "" }) => file);
  const isRepeated = files.some((file) => job.filesWithOpinions.includes(file));
  job.filesWithOpinions = files.length === 0 ? [] : [...job.filesWithOpinions, ...files];
  if (outcomeOf(verdict) !== "changes-requested") return undefined;

  const details = objectionsText(verdict);
  if (findings.some((finding) => isBlockingBug(finding)))
    return { ...setback("the reviewer's test fails", details, change), review: verdict };
  if (isRepeated)
    return { ...setbackForUser("the reviewer still objects, without a test", details, change), review: verdict };
  const objection = setback("the reviewer asks for changes", details, change);
  return findings.length === 0 ? objection : { ...objection, review: verdict };
}

/** Runs the option `beforeQuestion` of the project's `do.js`. Its edits are discarded, because they are not tested. */
export async function runOwnStep({ task, worktree }: Job, change: Change): Promise<Setback | undefined> {
  const { beforeQuestion } = task.options;
  if (beforeQuestion === undefined) return undefined;
  const objection: unknown = await beforeQuestion({ task: task.text, change });
  await discardLaterEdits(worktree, change);
  if (objection === undefined || objection === null) return undefined;
  // Its author may have meant a result such as `false` or `{ ok: false }` as an objection, so it must not pass.
  assert(typeof objection === "string", "beforeQuestion in do.js must return text to object, or else nothing");
  // Even empty text objects, because a command that fails may print nothing.
  return setback("the project's own step objects", endOf(objection, MAX_FEEDBACK_LENGTH), change);
}
