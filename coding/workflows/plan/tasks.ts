/** The tasks of a plan. Every plan is checked here, whether a planner, a file or an edit supplied it. */
import { firstLineOf } from "../lib/text.ts";

/** The first line of `text` is the title. `check` says how to tell that it is done. `after` lists its dependencies. */
export type TaskDefinition = {
  readonly id: string;
  readonly text: string;
  readonly check: string;
  readonly after: readonly string[];
};
/** An `accepted` task has no commit. The user has said that it needs none. */
export type TaskState = "waiting" | "working" | "needs-you" | "landed" | "accepted" | "failed" | "dropped";
export type PlanTask = TaskDefinition & {
  readonly state: TaskState;
  /** The child runs that have worked on it. */
  readonly runs: readonly string[];
  /** Why its last run failed. */
  readonly error?: string | null;
  readonly commit?: string;
  readonly tests?: Cotal.CheckStatus | null;
};
/** The fields of a task that change. */
export type TaskChange = Pick<PlanTask, "id" | "state"> & Partial<PlanTask>;

/** What the user changes in a plan. `add` and `change` have unchecked definitions, and the others ids. */
export type Edit = {
  readonly add?: readonly unknown[];
  readonly change?: readonly unknown[];
  readonly retry?: readonly string[];
  readonly drop?: readonly string[];
  readonly accept?: readonly string[];
};

const MAX_TASKS = 200;
const MAX_DEPENDENCIES = 2000;
const MAX_TEXT_LENGTH = 10_000;
const MAX_TITLE_LENGTH = 72;
/** The whole plan must fit in one signal. */
const MAX_BYTES = 150_000;
/** Such as "api", "12" or "docs.v2". */
const TASK_ID = /^[A-Za-z0-9][\w.-]{0,39}$/;
const FIELDS = ["id", "text", "check", "after"];

export function titleOf({ text }: { readonly text: string }): string {
  return firstLineOf(text, MAX_TITLE_LENGTH);
}

export function isActive({ state }: { readonly state: TaskState }): boolean {
  return state === "working" || state === "needs-you";
}

export function readDefinition(given: unknown): TaskDefinition {
  const fields = (given ?? {}) as { id?: string | number; text?: unknown; check?: unknown; after?: unknown };
  const id = String(fields.id ?? "");
  assert(TASK_ID.test(id), `the id "${id}" must have 1 to 40 letters, digits, ".", "_" or "-"`);
  // A misspelt `after` would otherwise start the task too early.
  const unknown = Object.keys(fields).find((field) => !FIELDS.includes(field));
  assert(unknown === undefined, `task ${id} has the unknown field ${unknown}; use id, text, check and after`);
  const { text } = fields;
  const check = fields.check ?? "";
  const after = fields.after ?? [];
  assert(typeof text === "string" && text.trim() !== "", `task ${id} has no text`);
  assert(typeof check === "string", `the check of task ${id} must be text`);
  assert(text.length + check.length <= MAX_TEXT_LENGTH, `task ${id} has more than ${MAX_TEXT_LENGTH} characters`);
  assert(Array.isArray(after), `after must be a list of ids in task ${id}`);
  return { id, text: text.trim(), check: check.trim(), after: unique(after.map(String)) };
}

/** Returns the definitions of a whole plan, or throws. */
export function readPlan(given: readonly unknown[]): TaskDefinition[] {
  const tasks = given.map(readDefinition);
  assertValidPlan(tasks);
  return tasks;
}

export function assertValidPlan(tasks: readonly TaskDefinition[]): void {
  assert(tasks.length > 0, "the plan has no tasks");
  assert(tasks.length <= MAX_TASKS, `the plan has ${tasks.length} tasks, but the limit is ${MAX_TASKS}`);
  assertUniqueIds(tasks);
  const count = sum(tasks.map(({ after }) => after.length));
  assert(count <= MAX_DEPENDENCIES, `the plan has ${count} dependencies, but the limit is ${MAX_DEPENDENCIES}`);
  const bytes = bytesOf(JSON.stringify(tasks.map(({ id, text, check, after }) => [id, text, check, after])));
  assert(bytes <= MAX_BYTES, `the plan has ${bytes} bytes, but the limit is ${MAX_BYTES}; put details in a file`);
  assertDependenciesCanLand(tasks);
}

/** Counts the bytes of a text in UTF-8. `encodeURI` writes a byte as one character, or as three that start with `%`. */
function bytesOf(text: string): number {
  const encoded = encodeURI(text);
  const escapes = encoded.length - encoded.replaceAll("%", "").length;
  return encoded.length - 2 * escapes;
}

function assertUniqueIds(tasks: readonly { readonly id: string }[]): void {
  const ids = new Set<string>();
  for (const { id } of tasks) {
    assert(!ids.has(id), `two tasks have the id ${id}`);
    ids.add(id);
  }
}

/** Refuses unknown dependencies and cycles, with a depth-first search. */
function assertDependenciesCanLand(tasks: readonly TaskDefinition[]): void {
  const byId = new Map(tasks.map((task) => [task.id, task]));
  const checked = new Set<string>();
  const path: string[] = [];
  const visit = ({ id, after }: TaskDefinition): void => {
    if (path.includes(id)) {
      assert(false, `the dependencies form a cycle: ${[...path.slice(path.indexOf(id)), id].join(" after ")}`);
    }
    path.push(id);
    for (const dependencyId of after.filter((each) => !checked.has(each))) {
      const dependency = byId.get(dependencyId);
      assert(dependency !== undefined, `task ${id} depends on ${dependencyId}, which is not in the plan`);
      visit(dependency);
    }
    path.pop();
    checked.add(id);
  };
  for (const task of tasks) visit(task);
}

/** Returns the change to each task that an edit affects, or throws. Changing a failed or dropped task retries it. */
export function changesOf(tasks: ReadonlyMap<string, PlanTask>, edit: Edit): TaskChange[] {
  const { retry = [], drop = [], accept = [] } = edit;
  const added = (edit.add ?? []).map(readDefinition);
  const rewritten = (edit.change ?? []).map(readDefinition);
  for (const { id } of added) assert(!tasks.has(id), `two tasks have the id ${id}`);
  for (const { id } of rewritten) editableTask(tasks, id);
  for (const id of retry) assert(editableTask(tasks, id).state !== "waiting", `task ${id} has not failed`);
  for (const id of drop) editableTask(tasks, id);
  // The dependents of a waiting task would start before that task's own dependencies.
  for (const id of accept) assert(editableTask(tasks, id).state === "failed", `task ${id} has not failed`);

  const written = [...added, ...rewritten];
  const changes = [
    ...written.map((definition): TaskChange => ({ ...definition, state: "waiting" })),
    ...retry.map((id): TaskChange => ({ id, state: "waiting" })),
    ...drop.map((id): TaskChange => ({ id, state: "dropped" })),
    ...accept.map((id): TaskChange => ({ id, state: "accepted" })),
  ];
  assertUniqueIds(changes);
  if (written.length > 0) {
    const edited = new Map<string, TaskDefinition>(tasks);
    for (const definition of written) edited.set(definition.id, definition);
    assertValidPlan([...edited.values()]);
  }
  return changes;
}

function editableTask(tasks: ReadonlyMap<string, PlanTask>, id: string): PlanTask {
  const task = tasks.get(id);
  assert(task !== undefined, `the plan has no task ${id}`);
  assert(task.state !== "landed", `task ${id} has already landed`);
  assert(task.state !== "accepted", `task ${id} has already been accepted`);
  assert(!isActive(task), `task ${id} is in progress; decline its change or cancel its run first`);
  return task;
}
