/** Lets the user accept a task whose coder changed nothing, such as a question, or a task that only verifies something. */
import { logUnsentNote } from "../lib/notes.ts";
import { excerptOf } from "../lib/text.ts";
import { type Change, tryToRemoveWorktree } from "../lib/worktrees.ts";
import { stopAgents } from "./agents.ts";
import { findHandEdits } from "./hand-edits.ts";
import type { Delivery, Job, Setback } from "./job.ts";
import { isDecidedLater } from "./landing.ts";
import { type Decision, askUser } from "./questions.ts";

const RETRY = "retry";
const ACCEPT = "accept without a change";

/** Returns the empty change if the user can be asked to accept it. A pull request or an integration branch needs a commit. */
export function acceptableChange(job: Job, { change }: Setback): Change | null {
  return !isDecidedLater(job) && job.work.status === "done" && change?.files.length === 0 ? change : null;
}

/** Fails the run if the user stops it. */
export async function askAboutNoChange(job: Job, setback: Setback, change: Change): Promise<Decision | Delivery> {
  const { problem } = setback;
  const output = setback.output.trim();
  const question = `The task needs you, because ${problem}. Nobody has checked its answer:\n${excerptOf(output, 1500)}`;
  const { approved, choice, note } = await askUser(job, "decide", question, { choices: [RETRY, ACCEPT] });
  if (!approved) {
    assert(note !== null, `you stopped the task, because ${problem}.\n${excerptOf(output, 600)}`);
    return { kind: "note", note };
  }
  if (choice !== ACCEPT) return { kind: "retry", note };
  logUnsentNote(note);
  const edits = await findHandEdits(job, change);
  if (edits !== undefined) return { kind: "edited", round: edits };
  await stopAgents([job.coder, job.reviewer]);
  if ((change.ignored ?? []).length === 0) await tryToRemoveWorktree(job.worktree);
  else log("The worktree is kept, because it has new files that Git ignores. See cotal run worktree list.");
  return { kind: "delivered", result: { landed: false, accepted: true, tested: false, tests: null }, change };
}
