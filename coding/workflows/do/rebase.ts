/** Moves a task's work onto the newest commit of its target. */
import { asStepError } from "../lib/errors.ts";
import { type Change, rebaseWork } from "../lib/worktrees.ts";
import { type Job, setback } from "./job.ts";
import { queueNote } from "./messages.ts";
import { conflictsText, noteText } from "./prompts.ts";
import { askAboutSetback, noteIn } from "./questions.ts";

/**
 * Returns what the coder must know afterwards, or empty text. Asks the user if it fails, as when the remote is down.
 * `current` is the work in the worktree now.
 */
export async function rebase(job: Job, current: Change): Promise<string> {
  const { pullRequest } = job;
  while (true) {
    let reason: string;
    try {
      const { evidence } = await rebaseWork(job.worktree);
      if (pullRequest?.uneditedTree === current.evidence.tree) pullRequest.uneditedTree = evidence.tree;
      return conflictsText(evidence.conflicts ?? []);
    } catch (error) {
      reason = asStepError(error).message;
    }
    const decision = await askAboutSetback(job, setback("the work cannot be rebased", reason));
    if (decision.kind === "note") return noteText(decision.note);
    queueNote(job, noteIn(decision));
  }
}
