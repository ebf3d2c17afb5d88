/** Asks the user. A question is a checkpoint, which waits without a limit and survives restarts. */
import { logUnsentNote } from "../lib/notes.ts";
import { excerptOf } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import { withdrawIfEnded } from "./forge.ts";
import { findHandEdits } from "./hand-edits.ts";
import type { Job, RoundStart, Setback, Workplace } from "./job.ts";
import { reportToPlan } from "./part-of-plan.ts";

/** `note` is null unless the user wrote something. */
export type Answer = {
  readonly approved: boolean;
  readonly choice?: string;
  readonly note: string | null;
  /** The round to take instead, because the user has edited the change that was shown. */
  readonly edits?: RoundStart | undefined;
};
export type Decision =
  | { readonly kind: "retry"; readonly note: string | null }
  | { readonly kind: "land-anyway" }
  | { readonly kind: "edited"; readonly round: RoundStart }
  | { readonly kind: "note"; readonly note: string };

type QuestionOptions = { change?: Change; review?: Cotal.Verdict; choices?: readonly string[] };

const RETRY = "retry";
const LAND_ANYWAY = "land anyway";

/** Returns what the user has written for the coder, with a retry or by itself. */
export function noteIn(decision: Decision): string | null {
  return decision.kind === "note" || decision.kind === "retry" ? decision.note : null;
}

export function answerOf(decision: Cotal.Decision<{ approved: boolean; choice?: string; note?: unknown }>): Answer {
  const { value } = decision;
  // `cotal run answer` can send a note only inside the value.
  const note = decision.note ?? (typeof value?.note === "string" ? value.note : "");
  return { approved: value?.approved === true, choice: value?.choice, note: note.trim() === "" ? null : note };
}

function decide(
  workplace: Workplace,
  name: string,
  question: string,
  options: QuestionOptions & { editable?: boolean },
) {
  return withdrawIfEnded({ pullRequest: workplace.pullRequest ?? null }, async () => {
    await reportToPlan(workplace.task, "needs-you");
    const given = await checkpoint(name, question, options);
    await reportToPlan(workplace.task, "working");
    return given;
  });
}

export async function askUser(
  workplace: Workplace,
  name: string,
  question: string,
  options: QuestionOptions,
): Promise<Answer> {
  return answerOf(await decide(workplace, name, question, options));
}

/** Asks about a change that the user may edit meanwhile. Asks again if they opened it, but edited nothing. */
export async function askAboutChange(
  job: Job,
  name: string,
  question: string,
  options: QuestionOptions & { change: Change },
): Promise<Answer> {
  while (true) {
    const decision = await decide(job, name, question, { ...options, editable: true });
    const answer = answerOf(decision);
    const wasOpened = decision.value?.edited === true;
    // A task that stops keeps its worktree, with any edits.
    if (!wasOpened && !answer.approved && answer.note === null) return answer;
    const edits = await findHandEdits(job, options.change);
    if (edits !== undefined || !wasOpened || answer.note !== null) return { ...answer, edits };
  }
}

/** Asks what to do about a setback, and fails the run if the user stops it. `mayLand` offers to land its change. */
export async function askAboutSetback(job: Job, setback: Setback, mayLand = false): Promise<Decision> {
  const { problem, change } = setback;
  const output = setback.output.trim();
  // Nobody watches the tasks on an integration branch, so the plan reports the failure instead.
  assert((job.task.partOfPlan?.integrationBranch ?? null) === null, `${problem}.\n${excerptOf(output, 600)}`);
  const offersLanding = mayLand && change !== null;
  const question = `The task needs you, because ${problem}:\n${excerptOf(output, 1500)}`;
  const { approved, choice, note, edits } = offersLanding
    ? await askAboutChange(job, "decide", question, {
        change,
        review: setback.review ?? undefined,
        choices: [RETRY, LAND_ANYWAY],
      })
    : await askUser(job, "decide", question, { choices: [RETRY] });
  // A retry and a note each lead to a new round anyway.
  const startsRound = approved ? choice !== LAND_ANYWAY : note !== null;
  if (!startsRound) logUnsentNote(note);
  if (edits !== undefined && !startsRound) return { kind: "edited", round: edits };
  if (approved) return offersLanding && choice === LAND_ANYWAY ? { kind: "land-anyway" } : { kind: "retry", note };
  assert(note !== null, `you stopped the task, because ${problem}.\n${excerptOf(output, 600)}`);
  return { kind: "note", note };
}
