/** Fits a file's text into a plan's limits. What does not fit is replaced by its place in the committed file. */
import type { PlanTask } from "../../../contract/plan.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { TaskFile } from "./read.ts";

/** `path` is relative to the repository's root. Without `isCommitted`, the coders cannot read the file themselves. */
export type Origin = { readonly name: string; readonly path: string; readonly isCommitted: boolean };

/** These are the limits of the workflow. */
const MAX_TEXT_LENGTH = 10_000;
const MAX_PLAN_BYTES = 150_000;
/** Enough for a title and the reference to the file. */
const MIN_TEXT_LENGTH = 500;

/** `room` is what the goal may take besides the text from the command line. `shortened` names what did not fit. */
export function fitIntoPlan(
  { tasks, spans }: TaskFile,
  goal: { readonly text: string; readonly room: number },
  origin: Origin,
): { tasks: PlanTask[]; goal: string; shortened: string[] } {
  const fitTask = (task: PlanTask, limit: number): PlanTask => {
    const place = `lines ${spans.get(task.id)?.join(" to ")} of ${origin.path}`;
    const reference = `This is only the start of the task. Read all of it in ${place}.`;
    return { ...task, text: withReference(task.text, limit - task.check.length, reference) };
  };
  let limit = MAX_TEXT_LENGTH;
  const fitAll = (): PlanTask[] => tasks.map((task) => fitTask(task, limit));
  while (limit > MIN_TEXT_LENGTH && Buffer.byteLength(JSON.stringify(fitAll())) > MAX_PLAN_BYTES)
    limit = Math.max(MIN_TEXT_LENGTH, Math.floor(limit / 2));

  const fitted = fitAll();
  const fittedGoal = withReference(goal.text, goal.room, `The rest of the goal is in ${origin.path}.`);
  const shortened = [
    ...(fittedGoal === goal.text ? [] : ["the goal"]),
    ...fitted.flatMap(({ id, text }, index) => (text === tasks[index]?.text ? [] : `task ${id}`)),
  ];
  if (shortened.length > 0 && !origin.isCommitted) {
    throw badRequest(
      `${origin.name} has more text than a plan can hold, starting with ${shortened[0]}`,
      "commit the file, and with --pr push it, so that the coders can read it",
    );
  }
  return { tasks: fitted, goal: fittedGoal, shortened };
}

function withReference(text: string, limit: number, reference: string): string {
  if (text.length <= limit) return text;
  const ending = `\n[...]\n\n${reference}`;
  return keepStart(text, Math.max(0, limit - ending.length)) + ending;
}
