/**
 * Decides what each open task waits for. The layout divides the tasks into stages, and each task waits for the whole
 * stage before its own. So a statement in the file can only be missed if it is about two tasks of one stage, or if it
 * contradicts the layout. The first kind adds a dependency or a doubt, and the second is always a doubt.
 */
import type { Content, File } from "./content.ts";
import type { Task } from "./names.ts";
import { phaseOf } from "./outline.ts";
import { UNAPPLIED_ORDER } from "./remarks.ts";
import { type Statement, findStatements } from "./statements.ts";
import { type Waves, hasEarlierPart, listSome, sortedByWaves } from "./waves.ts";

/** A task in the order in which the plan can run. */
type Node = { readonly task: Task; readonly position: number; readonly stage: number; readonly after: Set<Task> };

/** `contents` has the open tasks, in the file's order. Returns the dependencies of each. */
export function orderTasks(
  contents: ReadonlyMap<Task, Content>,
  file: File,
  waves: Waves | undefined,
): Map<Task, Task[]> {
  const groups = groupsOf(contents, file);
  const nodes = new Map<Task, Node>();
  const stages: Task[][] = [];
  const open = [...contents.keys()];
  for (const task of sortedByDependencies(waves === undefined ? open : sortedByWaves(open, waves), contents)) {
    const last = stages.at(-1);
    if (last?.[0] !== undefined && groups.get(last[0]) === groups.get(task)) last.push(task);
    else stages.push([task]);
    const after = new Set(openDependenciesOf(task, contents));
    nodes.set(task, { task, position: nodes.size, stage: stages.length - 1, after });
  }

  for (const [task, { dependencies }] of contents) {
    for (const [dependency, line] of dependencies) {
      const isInLaterGroup = dependency.index > task.index && groups.get(dependency) !== groups.get(task);
      if (isInLaterGroup && contents.has(dependency))
        file.remarks.doubt(line, `task ${task.id} was moved after the later task ${dependency.id}`);
    }
  }
  if (waves !== undefined) applyWaves(waves, [...nodes.values()], file);
  for (const statement of findStatements(file)) applyStatement(statement, nodes, file);
  const dependenciesOf = ({ after, stage }: Node): Task[] => [...new Set([...after, ...(stages[stage - 1] ?? [])])];
  return new Map(Array.from(nodes.values(), (node) => [node.task, dependenciesOf(node)]));
}

/** Gives the same number to neighbouring tasks that the layout lets run at the same time. */
function groupsOf(contents: ReadonlyMap<Task, Content>, { outline, names }: File): Map<Task, number> {
  const mayOverlap = (previous: Task, task: Task): boolean => {
    if (outline.order === "none") return true;
    if (outline.order === "phases") return phaseOf(previous) === phaseOf(task);
    const areParallel = previous.label?.isParallel === true && task.label?.isParallel === true;
    return areParallel && previous.list === task.list && contents.get(task)?.hasVagueDependency !== true;
  };
  let group = 0;
  return new Map(
    names.tasks.map((task) => {
      const previous = names.tasks[task.index - 1];
      if (previous !== undefined && !mayOverlap(previous, task)) group += 1;
      return [task, group];
    }),
  );
}

/** A dependency on a ticked task is met. */
function openDependenciesOf(task: Task, contents: ReadonlyMap<Task, Content>): Task[] {
  return [...(contents.get(task)?.dependencies.keys() ?? [])].filter((dependency) => contents.has(dependency));
}

/** Keeps the order of `tasks`, except that a task follows its dependencies. A cycle is left for the workflow to refuse. */
function sortedByDependencies(tasks: readonly Task[], contents: ReadonlyMap<Task, Content>): Task[] {
  const waiting = tasks.map((task) => ({ task, after: openDependenciesOf(task, contents) }));
  const sorted = new Set<Task>();
  while (waiting.length > 0) {
    const ready = waiting.findIndex(({ after }) => after.every((dependency) => sorted.has(dependency)));
    for (const { task } of waiting.splice(Math.max(0, ready), 1)) sorted.add(task);
  }
  return [...sorted];
}

/** `nodes` are in the order in which they run. */
function applyWaves(waves: Waves, nodes: readonly Node[], { remarks }: File): void {
  const unmet: string[] = [];
  for (const node of nodes) {
    for (const earlier of nodes.slice(0, node.position)) {
      if (hasEarlierPart(waves, node.task, earlier.task)) unmet.push(`${node.task.id} before ${earlier.task.id}`);
      if (earlier.stage === node.stage && hasEarlierPart(waves, earlier.task, node.task)) node.after.add(earlier.task);
    }
  }
  const problems = [...waves.problems];
  if (unmet.length > 0)
    problems.push(`the waves put all or part of a task before another (${listSome(unmet)}), which was not applied`);
  if (problems.length > 0) remarks.doubt(waves.line, problems.join("; "));
}

function applyStatement({ line, first, second, kind }: Statement, nodes: ReadonlyMap<Task, Node>, file: File): void {
  // `Phase 2 (T004-T009)` names the same tasks twice.
  const openOnlyIn = (tasks: readonly Task[], others: ReadonlySet<Task>): Node[] =>
    tasks.flatMap((task) => (others.has(task) ? [] : (nodes.get(task) ?? [])));
  const earlier = openOnlyIn(first, new Set(second));
  const later = openOnlyIn(second, new Set(first));
  const pairs = earlier.flatMap((a) => later.map((b) => [a, b] as const));

  if (file.outline.order !== "sequence") {
    if (kind === "mention") return;
    const isMet = later.every((node) => {
      const awaited = awaitedBy(node, nodes);
      return earlier.every(({ task, stage }) => stage < node.stage || awaited.has(task));
    });
    if (!isMet) file.remarks.doubt(line, UNAPPLIED_ORDER);
    return;
  }
  // Waiting for a parallel task needlessly only costs time.
  for (const [a, b] of pairs.filter(([one, other]) => one.stage === other.stage)) {
    if (a.position < b.position) b.after.add(a.task);
    else if (kind === "mention") a.after.add(b.task);
  }
  const isReversed = ([a, b]: readonly [Node, Node]): boolean => a.position > b.position;
  const contradicts = kind === "chain" ? pairs.length > 0 && pairs.every(isReversed) : pairs.some(isReversed);
  if (kind !== "mention" && contradicts)
    file.remarks.doubt(line, "this seems to contradict the order of the tasks, and was not applied");
}

/** Returns the tasks that a task waits for because of stated dependencies, also indirectly. */
function awaitedBy({ after }: Node, nodes: ReadonlyMap<Task, Node>): Set<Task> {
  const awaited = new Set(after);
  for (const task of awaited) for (const next of nodes.get(task)?.after ?? []) awaited.add(next);
  return awaited;
}
