/** The stage "review": the reviewer reads the change, and then the project's own step runs. */
import { endOf } from "../lib/text.ts";
import { type Change, discardLaterEdits } from "../lib/worktrees.ts";
import { type Job, type Setback, setback, summaryOf } from "./job.ts";
import { reviewerPrompt } from "./prompts.ts";

const MAX_FEEDBACK_LENGTH = 8000;

export async function reviewChange(job: Job, change: Change): Promise<Cotal.Verdict> {
  const { approved, feedback } = await ask(job.reviewer, {
    name: "review",
    prompt: reviewerPrompt(job.task, change, summaryOf(job.work), job.pullRequest?.feedback ?? "", job.decisions),
    schema: { approved: "boolean", feedback: "string" },
    attempts: 3,
  });
  await discardLaterEdits(job.worktree, change);
  return { approved, feedback: endOf(feedback, MAX_FEEDBACK_LENGTH) };
}

export function objectionOf(review: Cotal.Verdict, change: Change): Setback | undefined {
  return review.approved ? undefined : setback("the reviewer asks for changes", review.feedback, change);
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
