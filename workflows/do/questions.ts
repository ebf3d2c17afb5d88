/** Asks the user. A question is a checkpoint, which waits without a limit and survives restarts. */
import { excerptOf } from "../lib/text.ts";
import { withdrawIfEnded } from "./forge.ts";
import type { Job, Setback } from "./job.ts";
import { reportToPlan } from "./part-of-plan.ts";

/** `note` is null unless the user wrote something. */
export type Answer = { readonly approved: boolean; readonly choice?: string; readonly note: string | null };
export type Decision =
  | { readonly kind: "retry" }
  | { readonly kind: "land-anyway" }
  | { readonly kind: "note"; readonly note: string };

type QuestionOptions = { change?: Cotal.Change; review?: Cotal.Verdict; choices?: readonly string[] };

const RETRY = "retry";
const LAND_ANYWAY = "land anyway";

export function answerOf({ value, note = "" }: Cotal.Decision<{ approved: boolean; choice?: string }>): Answer {
  return { approved: value?.approved === true, choice: value?.choice, note: note.trim() === "" ? null : note };
}

export async function askUser(job: Job, name: string, question: string, options: QuestionOptions): Promise<Answer> {
  const decision = await withdrawIfEnded(job, async () => {
    await reportToPlan(job.task, "needs-you");
    const given = await checkpoint(name, question, options);
    await reportToPlan(job.task, "working");
    return given;
  });
  return answerOf(decision);
}

/** Asks what to do about a setback, and fails the run if the user stops it. `mayLand` offers to land its change. */
export async function askAboutSetback(job: Job, setback: Setback, mayLand = false): Promise<Decision> {
  const { problem, change } = setback;
  const output = setback.output.trim();
  // Nobody watches the tasks on an integration branch, so the plan reports the failure instead.
  assert((job.task.partOfPlan?.integrationBranch ?? null) === null, `${problem}.\n${excerptOf(output, 600)}`);
  const offersLanding = mayLand && change !== null;
  const options = offersLanding ? { change, choices: [RETRY, LAND_ANYWAY] } : { choices: [RETRY] };
  const question = `The task needs you, because ${problem}:\n${excerptOf(output, 1500)}`;
  const { approved, choice, note } = await askUser(job, "decide", question, options);
  if (approved) return { kind: offersLanding && choice === LAND_ANYWAY ? "land-anyway" : "retry" };
  assert(note !== null, `you stopped the task, because ${problem}.\n${excerptOf(output, 600)}`);
  return { kind: "note", note };
}
