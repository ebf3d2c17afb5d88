/** Moves a task's work onto the newest commit of its target. */
import { asStepError } from "../lib/errors.ts";
import { type Change, rebaseWork } from "../lib/worktrees.ts";
import { type Job, setback } from "./job.ts";
import { conflictsText, noteText } from "./prompts.ts";
import { askAboutSetback } from "./questions.ts";

/** `forCoder` is what the coder must know afterwards, or empty. `change` is null if the user wrote a note instead. */
export type Rebased = { readonly forCoder: string; readonly change: Change | null };

/** Asks the user if it fails, as when the remote is down. */
export async function rebase(job: Job): Promise<Rebased> {
  while (true) {
    let reason: string;
    try {
      const change = await rebaseWork(job.worktree);
      return { forCoder: conflictsText(change.evidence.conflicts ?? []), change };
    } catch (error) {
      reason = asStepError(error).message;
    }
    const decision = await askAboutSetback(job, setback("the work cannot be rebased", reason));
    if (decision.kind === "note") return { forCoder: noteText(decision.note), change: null };
  }
}
