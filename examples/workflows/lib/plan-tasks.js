// The tasks of do-plan.js. Every plan is checked here, whether a planner, a file or an edit supplied it.

const MAX_TASKS = 200;
const MAX_DEPENDENCIES = 2000;
const MAX_TEXT = 10000;
// The whole plan must fit in one signal.
const MAX_BYTES = 150000;

export const titleOf = ({ text }) => text.split("\n")[0].slice(0, 72);

export const isActive = ({ state }) => state === "working" || state === "needs-you";

// Returns `{ id, text, check, after }`.
export function readTask(given) {
  const id = String(given?.id ?? "");
  assert(/^[A-Za-z0-9][\w.-]{0,39}$/.test(id), `the id "${id}" must have 1 to 40 letters, digits, ".", "_" or "-"`);
  // A misspelt `after` would otherwise start the task too early.
  const unknown = Object.keys(given).filter((field) => !["id", "text", "check", "after"].includes(field));
  assert(unknown.length === 0, `task ${id} has the unknown field ${unknown[0]}; use id, text, check and after`);
  const [text, check, after] = [given.text, given.check ?? "", given.after ?? []];
  assert(typeof text === "string" && text.trim() !== "", `task ${id} has no text`);
  assert(typeof check === "string", `the check of task ${id} must be text`);
  assert(text.length + check.length <= MAX_TEXT, `task ${id} has more than ${MAX_TEXT} characters`);
  assert(Array.isArray(after), `after must be a list of ids in task ${id}`);
  return { id, text: text.trim(), check: check.trim(), after: unique(after.map(String)) };
}

export function assertUnique(tasks) {
  const ids = new Set();
  for (const { id } of tasks) {
    assert(!ids.has(id), `two tasks have the id ${id}`);
    ids.add(id);
  }
}

export function checkPlan(tasks) {
  assert(tasks.length > 0, "the plan has no tasks");
  assert(tasks.length <= MAX_TASKS, `the plan has ${tasks.length} tasks, but the limit is ${MAX_TASKS}`);
  assertUnique(tasks);
  const count = sum(tasks.map(({ after }) => after.length));
  assert(count <= MAX_DEPENDENCIES, `the plan has ${count} dependencies, but the limit is ${MAX_DEPENDENCIES}`);
  const text = JSON.stringify(tasks.map(({ id, text: words, check, after }) => [id, words, check, after]));
  // Each escape has three characters for one byte.
  const escaped = encodeURI(text);
  const bytes = escaped.length - 2 * (escaped.length - escaped.replaceAll("%", "").length);
  assert(bytes <= MAX_BYTES, `the plan has ${bytes} bytes, but the limit is ${MAX_BYTES}; put details in a file`);

  const byId = new Map(tasks.map((task) => [task.id, task]));
  const [checked, path] = [new Set(), []];
  const visit = ({ id, after }) => {
    if (path.includes(id)) {
      assert(false, `the dependencies form a cycle: ${[...path.slice(path.indexOf(id)), id].join(" after ")}`);
    }
    path.push(id);
    for (const other of after.filter((each) => !checked.has(each))) {
      assert(byId.has(other), `task ${id} depends on ${other}, which is not in the plan`);
      visit(byId.get(other));
    }
    checked.add(path.pop());
  };
  for (const task of tasks) {
    visit(task);
  }
  return tasks;
}

// Returns the changed fields of each task that an edit affects, or throws. Changing a failed or dropped task retries it.
export function changesOf(tasks, { add = [], change = [], retry = [], drop = [] }) {
  const editable = (id) => {
    const task = tasks.get(id);
    assert(task !== undefined, `the plan has no task ${id}`);
    assert(task.state !== "landed", `task ${id} has already landed`);
    assert(!isActive(task), `task ${id} is in progress; decline its change or cancel its run first`);
    return task;
  };
  const written = [...add, ...change].map(readTask);
  for (const [index, { id }] of written.entries()) {
    assert(index < add.length ? !tasks.has(id) : editable(id), `two tasks have the id ${id}`);
  }
  for (const id of retry) {
    assert(editable(id).state !== "waiting", `task ${id} has not failed`);
  }
  const changes = [
    ...[...written, ...retry.map((id) => ({ id }))].map((task) => ({ ...task, state: "waiting" })),
    ...drop.map((id) => ({ id: editable(id).id, state: "dropped" })),
  ];
  assertUnique(changes);
  if (written.length > 0) {
    checkPlan([...new Map([...tasks, ...written.map((task) => [task.id, task])]).values()]);
  }
  return changes;
}
