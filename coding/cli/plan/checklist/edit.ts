/** Compares a checklist before and after a person has edited it. */
import type { PlanEdit, PlanTask } from "../../../contract/plan.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { type Entry, parseChecklist } from "./parse.ts";
import { HOW_TO_WRITE_A_TASK } from "./syntax.ts";

/**
 * Returns what the person changed. Ticking a task drops it, because only a commit completes one. `ids` are those of all
 * the plan's tasks, including the ones that the checklist does not show.
 */
export function editBetween(before: string, after: string, ids: readonly string[]): PlanEdit {
  const edited = parseChecklist(after, "the plan", ids);
  const [strayLine = ""] = edited.prose.split("\n");
  if (strayLine !== "") throw badRequest(`this line belongs to no task: ${strayLine}`, HOW_TO_WRITE_A_TASK);

  const oldTasks = untickedById(parseChecklist(before, "the plan", ids).entries);
  const newTasks = untickedById(edited.entries);
  const isChanged = (task: PlanTask): boolean => JSON.stringify(task) !== JSON.stringify(oldTasks.get(task.id));
  return {
    add: [...newTasks.values()].filter(({ id }) => !oldTasks.has(id)),
    change: [...newTasks.values()].filter((task) => oldTasks.has(task.id) && isChanged(task)),
    drop: [...oldTasks.keys()].filter((id) => !newTasks.has(id)),
  };
}

/** A dependency on a ticked task is kept, although that task is dropped and so never meets it. */
function untickedById(entries: readonly Entry[]): Map<string, PlanTask> {
  const tasks = new Map<string, PlanTask>();
  for (const { isTicked, ...task } of entries) if (!isTicked) tasks.set(task.id, task);
  return tasks;
}
