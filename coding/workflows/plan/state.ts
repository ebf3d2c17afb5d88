/** The state of a plan. Every change to its tasks is also sent to the board, from which clients show the plan. */
import type { Change } from "../lib/worktrees.ts";
import type { Input } from "./input.ts";
import type { PlanTask, TaskChange, TaskDefinition, TaskState } from "./tasks.ts";

/** The worktree that has the plan's base commit, and its integration branch if there is one. */
export const WORKTREE = "plan";
/** When this many tasks wait for the user, no more tasks start. */
export const MAX_WAITING = 3;

export type Plan = {
  readonly input: Input;
  readonly tasks: Map<string, PlanTask>;
  /** The coder's report of each task that has landed or been accepted. */
  readonly summaries: Map<string, string>;
  /** The waiting tasks whose dependencies have landed, in the order in which they start. */
  ready: PlanTask[];
  /** `taskId` is null while a worker is free. */
  readonly workers: readonly { readonly topic: string; taskId: string | null }[];
  /** How many signals of the topic `events` have been handled. */
  handledEvents: number;
  /** Shown before the next question. */
  notice: string;
  planner: Cotal.Agent | null;
  /** Whether it has asked for a slot for the planner, which may then have failed to start. */
  hasReservedPlanner: boolean;
  base: Change | null;
  hasStarted: boolean;
};

export type Delivery = Omit<Cotal.LandResult, "tests"> & { readonly tests?: Cotal.CheckStatus | null };

type BoardUpdate = {
  tasks?: readonly TaskChange[];
  /** True if `tasks` is the whole plan. */
  replace?: true;
  phase?: "planning" | "proposed" | "running";
  integrationBranch?: string;
  /** Answers the edit with this index in the topic `events`. */
  reply?: { index: number; error: string | null };
  delivery?: Delivery;
};

/** A task that waits for the user keeps its worker but not its job, so there are more workers than jobs. */
export function workerTopics({ jobs }: Input): string[] {
  return range(jobs + MAX_WAITING - 1).map((number) => `worker-${number}`);
}

export function newPlan(input: Input): Plan {
  return {
    input,
    tasks: new Map(),
    summaries: new Map(),
    ready: [],
    workers: workerTopics(input).map((topic) => ({ topic, taskId: null })),
    handledEvents: 0,
    notice: "",
    planner: null,
    hasReservedPlanner: false,
    base: null,
    hasStarted: false,
  };
}

export function tasksIn(plan: Plan, ...states: readonly TaskState[]): PlanTask[] {
  return [...plan.tasks.values()].filter(({ state }) => states.includes(state));
}

export function taskWithId(plan: Plan, id: string): PlanTask {
  const task = plan.tasks.get(id);
  assert(task !== undefined, `the plan has no task ${id}`);
  return task;
}

export function haveDependenciesLanded(plan: Plan, { after }: PlanTask): boolean {
  return after.every((id) => plan.summaries.has(id));
}

export function findReadyTasks(plan: Plan): void {
  plan.ready = tasksIn(plan, "waiting").filter((task) => haveDependenciesLanded(plan, task));
}

export async function showOnBoard(update: BoardUpdate): Promise<void> {
  await cotal.signal("board", update, { name: "board" });
}

/** Returns a task after a change. The change that adds a task has its whole definition. */
export function changed(task: PlanTask | undefined, change: TaskChange): PlanTask {
  return { runs: [], ...task, ...change } as PlanTask;
}

export async function updateTasks(plan: Plan, changes: readonly TaskChange[], more: BoardUpdate = {}): Promise<void> {
  for (const change of changes) plan.tasks.set(change.id, changed(plan.tasks.get(change.id), change));
  await showOnBoard({ tasks: changes, ...more });
}

export async function replaceTasks(plan: Plan, definitions: readonly TaskDefinition[]): Promise<void> {
  plan.tasks.clear();
  const waiting = definitions.map((definition): TaskChange => ({ ...definition, state: "waiting" }));
  await updateTasks(plan, waiting, { replace: true, phase: "proposed" });
}
