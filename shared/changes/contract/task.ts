/** Names a run by its task. */
import { isObject } from "../../core/contract/json.ts";
import { keepStart } from "../../core/contract/shorten.ts";

/** The name of the runs that `cotal do` starts. */
export const TASK_WORKFLOW = "do.js";

const MAX_TASK_LENGTH = 200;

/** Returns the first line of the `task` in a run's input, or the title of the task's `issue`. */
export function taskOf(input: unknown): string | undefined {
  const task = isObject(input) ? input["task"] : undefined;
  if (typeof task !== "string") return undefined;
  const title = isObject(input) && isObject(input["issue"]) ? input["issue"]["title"] : undefined;
  const [line = ""] = ((typeof title === "string" && title.trim()) || task.trim()).split("\n", 1);
  return keepStart(line, MAX_TASK_LENGTH, "…") || undefined;
}
