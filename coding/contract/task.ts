/** Names a run by its task. */
import { isObject } from "../../shared/core/contract/json.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";

/** The name of the runs that `cotal do` starts. */
export const TASK_WORKFLOW = "do.js";
/** The name of the runs that `cotal review` starts. */
export const REVIEW_WORKFLOW = "cotal-review";

/** The end of a key such as `/race:tasks#0/b:workers/fanOut:workers#0/b:1/child:task#2`. */
const STEP_OF_PLAN = /\/fanOut:workers#\d+\/b:[^/]+\/child:task#\d+$/;

/** Whether `cotal do` or a plan started the run for a task. A child run has the name of the step that started it. */
export const isTaskRun = ({ name, parent }: { name: string; parent?: { step: string } | undefined }): boolean =>
  name === TASK_WORKFLOW || STEP_OF_PLAN.test(parent?.step ?? "");

export type TaskInput = Record<string, unknown> & { readonly task: string; readonly commitMessage: string };

/** Whether a run's input is that of a single task, as `cotal do`, a trigger or a plan writes it. */
export const isTaskInput = (input: unknown): input is TaskInput =>
  isObject(input) && typeof input["task"] === "string" && typeof input["commitMessage"] === "string";

const MAX_TASK_LENGTH = 200;

/** Returns the first line of the `task` in a run's input, or the title of the task's `issue`. */
export function taskOf(input: unknown): string | undefined {
  const task = isObject(input) ? input["task"] : undefined;
  if (typeof task !== "string") return undefined;
  const title = isObject(input) && isObject(input["issue"]) ? input["issue"]["title"] : undefined;
  const [line = ""] = ((typeof title === "string" && title.trim()) || task.trim()).split("\n", 1);
  return keepStart(line, MAX_TASK_LENGTH, "…") || undefined;
}
