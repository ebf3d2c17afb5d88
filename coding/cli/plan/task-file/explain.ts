/** Tells the user how a file's layout was read, and finds structure that was not read. */
import { titleOf } from "../../../contract/plan.ts";
import { plural } from "../../../../cli/core/output/text.ts";
import { MAX_TASKS } from "../checklist/items.ts";
import { isSection } from "./blocks.ts";
import type { Content, File } from "./content.ts";
import { readHeading, readLabel, taskLabelOf } from "./labels.ts";
import type { Task } from "./names.ts";
import { type Outline, phaseOf } from "./outline.ts";
import { UNAPPLIED_ORDER } from "./remarks.ts";

/** A line such as `- text` or `1. text`. */
const LIST_ITEM = /^(?:[-*+]|\d+[.)])\s/;
/** The start of a list item, or of a table's row. */
const ITEM_START = /^(?:[-*+|]|\d+[.)])\s+/;
/** Prose that asks for one task after another. */
const ORDER_IN_PROSE = [
  // `Do these in order`, but not `in order to`
  /\bin (?:this |the following |that )?order\b(?! to)/i,
  /sequential/i,
  /one (?:by one|at a time|after)/i,
];
/** A task's title that refers to another task. */
const ORDER_IN_TITLE = [
  // `Then deploy`
  /^(?:then|finally|afterwards)\b/i,
  // `Deploy after the above`
  /\bafter (?:that|the above|the previous)/i,
  // `Deploy, which depends on 1`, but not `Retry after 3 seconds`
  /\b(?:depends on|blocked by|after|before|once)\s\d+\W*$/i,
  // `Deploy once 1 is done`
  /\b(?:depends on|blocked by|after|before|once)\s\d+\s(?:is|and)\s/i,
];
/** `depends_on:` or `dependencies:` in front matter. */
const DEPENDENCY_KEY = /^[\s-]{0,40}(?:depends|dependencies|blocked|after)[\w-]*:/i;

const matchesAny = (patterns: readonly RegExp[], text: string): boolean =>
  patterns.some((pattern) => pattern.test(text));

export function explainLayout(
  contents: ReadonlyMap<Task, Content>,
  file: File,
  { frontMatter, hasWaves }: { readonly frontMatter: readonly string[]; readonly hasWaves: boolean },
): void {
  const { outline, remarks } = file;
  const open = [...contents.keys()];
  const statesDependencies = hasWaves || [...contents.values()].some(({ dependencies }) => dependencies.size > 0);
  if (open.length > 1) remarks.notes.push(describeOrder(outline, open, statesDependencies));
  if (open.length > 1 && hasWaves)
    remarks.notes.push("A task also waits for the tasks of earlier waves, even if they are below it.");
  explainWhatCountsAsTask(open, file);
  explainCriteria(file);

  doubtFrontMatter(frontMatter, file);
  doubtUnreadTasks(file);
  // Tasks that run one at a time already follow any order that the text asks for.
  if (open.length <= 1 || outline.order === "sequence") return;
  doubtOrderInTitles(contents, file);
  doubtPhaseNumbers(open, file);
  if (!statesDependencies) doubtImpliedOrder(open, file);
}

function explainWhatCountsAsTask(open: readonly Task[], { outline, remarks }: File): void {
  if (outline.isMerged)
    remarks.notes.push(`The file has more than ${MAX_TASKS} open tasks, so those under one heading are one task.`);

  const started = open.filter(({ mark }) => mark !== "");
  if (started.length > 0) {
    const list = started.map(({ id, mark }) => `${id} [${mark}]`).join(", ");
    remarks.notes.push(`These tasks are not ticked, so they count as open: ${list}.`);
  }
  if (!outline.isLabelled && outline.prose.some(({ text }) => LIST_ITEM.test(text)))
    remarks.notes.push("List items without a checkbox are part of the goal, and are not tasks.");
}

function describeOrder({ order }: Outline, open: readonly Task[], statesDependencies: boolean): string {
  if (order === "phases") return "The phases run in order. Within a phase, a task waits only for its dependencies.";
  if (order === "none") {
    return statesDependencies
      ? "A task waits only for the dependencies that it states."
      : "No task states a dependency, so they run at the same time.";
  }
  return open.some(({ label }) => label?.isParallel)
    ? "The tasks run in the file's order. Neighbours that are marked [P] can run at the same time."
    : "The tasks run one at a time, in the file's order.";
}

function explainCriteria({ outline, remarks }: File): void {
  const open = outline.criteria.filter(({ isTicked }) => !isTicked);
  const [first] = open;
  if (first === undefined) return;
  const count = plural(open.length, "open item");
  remarks.note(first.line, `boxes without a task's number are part of the goal (${count}), starting with`);
  const step = open.find(({ label }) => label !== undefined);
  if (step !== undefined) remarks.doubt(step.line, "this step belongs to no task");
}

function doubtFrontMatter(lines: readonly string[], { remarks }: File): void {
  for (const [index, text] of lines.entries()) {
    const value = text.slice(text.indexOf(":") + 1).trim();
    const hasDependencies = DEPENDENCY_KEY.test(text) && !value.startsWith("[]");
    if (hasDependencies) remarks.doubt({ number: index + 1, text }, "front matter is not read");
  }
}

/** Finds a task that has no box, is in a table, or is hidden by a wrong code fence. */
function doubtUnreadTasks({ outline, names, remarks }: File): void {
  if (!outline.isLabelled) return;
  const hasSections = names.tasks.some(isSection);
  const code = hasSections ? names.tasks.flatMap(({ body }) => body.filter(({ isCode }) => isCode)) : [];
  const firstLine = names.tasks[0]?.line.number ?? 0;
  for (const line of [...outline.prose, ...code]) {
    const isListed = !line.isCode && ITEM_START.test(line.text);
    // A heading above the first task is a title.
    if (!isListed && line.number <= firstLine) continue;
    const label = isListed ? readLabel(line.text.replace(ITEM_START, "")) : taskLabelOf(readHeading(line.text));
    if (label === undefined) continue;
    const looksLikeTask = label.kind === "code" || (hasSections && !isListed);
    const wasRead = names.find("task", label.id, line.number).length > 0;
    if (looksLikeTask && !wasRead) remarks.doubt(line, "this looks like a task, but was not read as one");
  }
}

function doubtOrderInTitles(contents: ReadonlyMap<Task, Content>, { remarks }: File): void {
  for (const [task, { text, dependencies }] of contents) {
    const mentionsOrder = matchesAny(ORDER_IN_TITLE, titleOf({ text }));
    if (mentionsOrder && dependencies.size === 0) remarks.doubt(task.line, UNAPPLIED_ORDER);
  }
}

function doubtPhaseNumbers(open: readonly Task[], { outline, remarks }: File): void {
  if (outline.order !== "phases") return;
  const phaseNumber = (task: Task): number => Number.parseInt(phaseOf(task)?.number ?? "");
  for (const [index, task] of open.entries()) {
    const previous = open[index - 1];
    if (previous !== undefined && phaseNumber(task) < phaseNumber(previous))
      remarks.doubt(task.line, "the phases run in the file's order, although this task's has a lower number");
  }
}

/** Finds an order that a reader would assume from the prose, a numbered list or the headings. */
function doubtImpliedOrder(open: readonly Task[], { outline, remarks }: File): void {
  const instruction = outline.prose.find(({ text, isCode }) => !isCode && matchesAny(ORDER_IN_PROSE, text));
  if (instruction !== undefined) remarks.doubt(instruction, UNAPPLIED_ORDER);

  const [first, second] = open;
  if (first === undefined || second === undefined) return;
  if (second.listNumber !== undefined)
    remarks.doubt(second.line, "a list's numbers give no order, so this does not wait for the task above it");
  const underOtherHeading = open.find((task) => phaseOf(task) !== phaseOf(first));
  if (outline.order === "none" && underOtherHeading !== undefined)
    remarks.doubt(underOtherHeading.line, "headings without numbers give no order, so this can start at once");
}
