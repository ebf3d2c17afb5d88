/** Lets the user accept a plan's task whose coder changed nothing, such as a task that only verifies something. */
import { excerptOf } from "../lib/text.ts";
import { type Change, tryToRemoveWorktree } from "../lib/worktrees.ts";
import { stopAgents } from "./agents.ts";
import type { Delivery, Job, Setback } from "./job.ts";
import { type Decision, askUser } from "./questions.ts";

const RETRY = "retry";
const ACCEPT = "accept without a change";

/** Returns the empty change if the user can be asked to accept it. On an integration branch, the task fails instead. */
export function acceptableChange({ task, work }: Job, { change }: Setback): Change | null {
  const isWatched = task.partOfPlan !== null && task.partOfPlan.integrationBranch === null;
  return isWatched && work.status === "done" && change?.files.length === 0 ? change : null;
}

/** Fails the run if the user stops it. */
export async function askAboutNoChange(job: Job, setback: Setback, change: Change): Promise<Decision | Delivery> {
  const { problem } = setback;
  const output = setback.output.trim();
  const question = `The task needs you, because ${problem}:\n${excerptOf(output, 1500)}`;
  const { approved, choice, note } = await askUser(job, "decide", question, { choices: [RETRY, ACCEPT] });
  if (!approved) {
    assert(note !== null, `you stopped the task, because ${problem}.\n${excerptOf(output, 600)}`);
    return { kind: "note", note };
  }
  if (choice !== ACCEPT) return { kind: "retry" };
  await stopAgents([job.coder, job.reviewer]);
  await tryToRemoveWorktree(job.worktree);
  return { kind: "delivered", result: { landed: false, accepted: true, tested: false, tests: null }, change };
}
