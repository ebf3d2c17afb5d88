/** Moves a task's work onto the newest commit of its target. */
import { asStepError } from "../lib/errors.ts";
import { rebaseWork } from "../lib/worktrees.ts";
import { type Job, setback } from "./job.ts";
import { conflictsText, noteText } from "./prompts.ts";
import { askAboutSetback } from "./questions.ts";

/** Returns what the coder must know afterwards, or empty text. Asks the user if it fails, as when the remote is down. */
export async function rebase(job: Job): Promise<string> {
  while (true) {
    let reason: string;
    try {
      return conflictsText(await rebaseWork(job.worktree));
    } catch (error) {
      reason = asStepError(error).message;
    }
    const decision = await askAboutSetback(job, setback("the work cannot be rebased", reason));
    if (decision.kind === "note") return noteText(decision.note);
  }
}
