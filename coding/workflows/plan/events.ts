/** Handles the signals of a plan's topic `events`: the user's edits, the results of tasks, and their states. */
import { asStepError } from "../lib/errors.ts";
import { startOf } from "../lib/text.ts";
import { ACCEPTED_SUMMARY } from "./prompts.ts";
import { type Plan, changed, findReadyTasks, haveDependenciesLanded, tasksIn, updateTasks } from "./state.ts";
import { type Edit, type TaskChange, assertValidPlan, changesOf, isActive } from "./tasks.ts";
import type { TaskResult } from "./workers.ts";

/** `from` is a run's id, or an actor's `owner.actor`. */
export type Event = { readonly value: unknown; readonly from: string };

export function receiveEvent(plan: Plan, name: string): Promise<Event> {
  return cotal.receive("events", plan.handledEvents, { name });
}

export async function handleEvent(plan: Plan, { value, from }: Event): Promise<void> {
  const index = plan.handledEvents;
  plan.handledEvents += 1;
  const isFromActor = from.includes(".");
  if (isFromActor) await applyEdit(plan, value as Edit, index);
  else if (from === run().id) await recordResult(plan, value as TaskResult);
  else await recordState(plan, value as TaskChange, from);
}

/** An edit is applied whole, or refused. The board has the reply either way. */
async function applyEdit(plan: Plan, edit: Edit, index: number): Promise<void> {
  let changes: readonly TaskChange[] = [];
  let error: string | null = null;
  try {
    const wanted = changesOf(plan.tasks, edit);
    if (!plan.hasStarted) assertCanStart(plan, wanted);
    changes = wanted;
  } catch (thrown) {
    error = startOf(asStepError(thrown).message, 1000);
  }
  await updateTasks(plan, changes, { reply: { index, error } });
  for (const { id, state } of changes) if (state === "accepted") plan.summaries.set(id, ACCEPTED_SUMMARY);
  findReadyTasks(plan);
}

/** A plan must not start with tasks that can never run, such as one that depends on a dropped task. */
function assertCanStart(plan: Plan, changes: readonly TaskChange[]): void {
  const edited = new Map(plan.tasks);
  for (const change of changes) edited.set(change.id, changed(plan.tasks.get(change.id), change));
  assertValidPlan([...edited.values()].filter(({ state }) => state !== "dropped"));
}

/** A worker's child run has ended. */
async function recordResult(plan: Plan, { summary = "", ...change }: TaskResult): Promise<void> {
  const worker = plan.workers.find(({ taskId }) => taskId === change.id);
  if (worker !== undefined) worker.taskId = null;
  if (change.state === "landed" || change.state === "accepted") {
    plan.summaries.set(change.id, change.state === "landed" ? summary : `${ACCEPTED_SUMMARY}\n${summary}`);
    const dependents = tasksIn(plan, "waiting").filter(({ after }) => after.includes(change.id));
    plan.ready.push(...dependents.filter((task) => haveDependenciesLanded(plan, task)));
  }
  await updateTasks(plan, [change]);
}

/** A child run reports that it works or waits for the user. It cannot report anything else, such as having landed. */
async function recordState(plan: Plan, report: TaskChange, runId: string): Promise<void> {
  const task = plan.tasks.get(report.id);
  if (task === undefined || !isActive(task) || !isActive(report)) return;
  await updateTasks(plan, [{ id: task.id, state: report.state, runs: unique([...task.runs, runId]) }]);
}
