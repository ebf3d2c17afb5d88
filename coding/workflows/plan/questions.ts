/** Asks the user about a plan. */
import { asStepError } from "../lib/errors.ts";
import { logUnsentNote } from "../lib/notes.ts";
import { handleEvent, receiveEvent } from "./events.ts";
import { type Plan, tasksIn, updateTasks } from "./state.ts";
import { changesOf } from "./tasks.ts";

/** `note` is empty unless the user wrote something. */
type Answer = { readonly approved: boolean; readonly choice: string | undefined; readonly note: string };
type QuestionOptions = { readonly change?: Cotal.Change; readonly choices?: readonly string[] };

/** An edit withdraws the question, so that an answer always applies to the plan that it showed. It then returns null. */
export async function askUser(
  plan: Plan,
  name: string,
  question: string,
  options: QuestionOptions = {},
): Promise<Answer | null> {
  const first = await race(
    { edit: () => receiveEvent(plan, "edit"), you: () => checkpoint(name, `${plan.notice}${question}`, options) },
    { name },
  );
  plan.notice = "";
  if (first.index === "edit") {
    await handleEvent(plan, first.value);
    return null;
  }
  const answer: { approved?: boolean; choice?: string; note?: string } = first.value.value ?? {};
  const note = first.value.note ?? answer.note ?? "";
  if (answer.approved === true) logUnsentNote(note.trim());
  return { approved: answer.approved === true, choice: answer.choice, note: note.trim() };
}

/**
 * Asks about a plan that has started, where a note becomes another task. Returns the user's approval, or null if the
 * plan may have more to do. Fails the run if the user stops it.
 */
export async function askForApproval(
  plan: Plan,
  name: string,
  question: string,
  options: QuestionOptions,
): Promise<Answer | null> {
  const answer = await askUser(plan, name, `${question}${adviceAboutFailures(plan)}`, options);
  if (answer === null || answer.approved) return answer;
  assert(answer.note !== "", "you stopped the plan");
  await addNoteAsTask(plan, answer.note);
  return null;
}

function adviceAboutFailures(plan: Plan): string {
  if (tasksIn(plan, "failed").length === 0) return "";
  const command = `cotal run plan ${run().id} --accept ID`;
  return `\nIf a failed task needs no change, for example because it only verifies something: ${command}`;
}

async function addNoteAsTask(plan: Plan, text: string): Promise<void> {
  let number = 1;
  while (plan.tasks.has(`note-${number}`)) number += 1;
  try {
    await updateTasks(plan, changesOf(plan.tasks, { add: [{ id: `note-${number}`, text }] }));
  } catch (error) {
    plan.notice = `Your note did not become a task, because ${asStepError(error).message}.\n`;
  }
}
