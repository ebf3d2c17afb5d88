/**
 * Notices what the user has edited or committed in a worktree while a question about its change was open.
 *
 * Invariant: an answer counts only for the change that was shown. If the worktree has other files, those are tested and
 * reviewed, and the user is asked again.
 */
import { type Change, isEditedSince } from "../lib/worktrees.ts";
import type { Job, RoundStart } from "./job.ts";

export const HAND_EDITS = "The user has edited the change by hand. Those edits are wanted, and must not be undone.";

/** Returns the round that makes the user's edits part of the change, if there are any. */
export async function findHandEdits(job: Job, change: Change): Promise<RoundStart | undefined> {
  if (!(await isEditedSince(change))) return undefined;
  log("Your edits are now part of the change. It is tested and reviewed again before you decide.");
  job.hasNewHandEdits = true;
  job.lastSetback = null;
  if (!job.decisions.includes(HAND_EDITS)) job.decisions.push(HAND_EDITS);
  return { kind: "test", commitMessage: change.evidence.message };
}
