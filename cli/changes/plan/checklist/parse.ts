/**
 * Reads a plan from a Markdown checklist. The workflow checks its dependencies.
 *
 * ```markdown
 * # Text outside the tasks is the goal
 *
 * - [x] A task that is already done
 * - [ ] A title (after: 1)
 *   Details, which may include nested items and code.
 *   id: api
 *   check: How to see that it works.
 * ```
 */
import { type PlanTask, parseIds } from "../../../../shared/changes/contract/plan.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { type Line, readLines } from "./lines.ts";
import {
  type Field,
  HOW_TO_WRITE_A_TASK,
  type TaskLine,
  needsEscape,
  readField,
  readTaskLine,
  readTitle,
  startsNewBlock,
} from "./syntax.ts";

export type Entry = PlanTask & { readonly isTicked: boolean };
/** `prose` is the text outside the tasks. */
type Checklist = { readonly entries: Entry[]; readonly prose: string };

/** A task as it is written. */
type Item = {
  /** A line with at least this indentation is nested in the item. */
  readonly contentIndent: number;
  readonly isTicked: boolean;
  readonly title: string;
  readonly details: string[];
  readonly fields: Field[];
};

const MAX_TASKS = 200;
/** Including ticked ones. */
const MAX_ITEMS = 2000;
const BULLET_WIDTH = "- ".length;

/** `name` is the file's name, for errors. No task is given one of the `reserved` ids by default. */
export function parseChecklist(source: string, name: string, reserved: readonly string[] = []): Checklist {
  const { items, prose } = groupLines(readLines(source, name), name);
  if (items.length > MAX_ITEMS)
    throw badRequest(`${name} has more than ${MAX_ITEMS} tasks`, `keep at most ${MAX_TASKS} open ones`);
  assertCount(items.filter(({ isTicked }) => !isTicked).length, name);

  const usedIds = new Set([...writtenIds(items, name), ...reserved]);
  const entries = items.map((item, index) => entryOf(item, writtenId(item) ?? takeFreeId(usedIds, index + 1)));
  return { entries, prose: prose.join("\n").trim() };
}

/** A much longer list would not fit in the request that lets the workflow refuse it. */
export function assertCount(count: number, name: string): void {
  if (count > MAX_TASKS)
    throw badRequest(`${name} has ${count} tasks, but the limit is ${MAX_TASKS}`, "split the plan");
}

/** Returns the tasks that are not ticked. A dependency on a ticked one is met. */
export function openTasks(entries: readonly Entry[]): PlanTask[] {
  const ticked = new Set(entries.flatMap(({ id, isTicked }) => (isTicked ? id : [])));
  return entries.flatMap(({ isTicked, ...task }) =>
    isTicked ? [] : { ...task, after: task.after.filter((id) => !ticked.has(id)) },
  );
}

/** Each line starts an item, belongs to the item above it, or is prose. */
function groupLines(lines: readonly Line[], name: string): { items: Item[]; prose: string[] } {
  const items: Item[] = [];
  const prose: string[] = [];
  let current: Item | undefined;
  for (const line of lines) {
    const task = line.isCode ? undefined : readTaskLine(line.text);
    if (task !== undefined && !isSubtaskOf(current, line)) {
      current = startItem(task, line, name);
      items.push(current);
    } else if (current !== undefined && belongsTo(current, line)) {
      addLine(current, line);
    } else {
      current = undefined;
      prose.push(line.text);
    }
  }
  return { items, prose };
}

/** A box nested in an open item is one of its details. In a ticked item it is a task, or it would be skipped too. */
function isSubtaskOf(item: Item | undefined, { indent }: Line): boolean {
  return item !== undefined && !item.isTicked && indent >= item.contentIndent;
}

function startItem({ mark, title }: TaskLine, { number, indent }: Line, name: string): Item {
  const isTicked = mark.toLowerCase() === "x";
  if (!isTicked && mark !== "")
    throw badRequest(`${name}:${number}: [${mark}] is neither [ ] nor [x]`, HOW_TO_WRITE_A_TASK);
  if (title === "") throw badRequest(`${name}:${number}: the task has no text`, HOW_TO_WRITE_A_TASK);
  return { contentIndent: indent + BULLET_WIDTH, isTicked, title, details: [], fields: [] };
}

function belongsTo(item: Item, { indent, text, isCode }: Line): boolean {
  if (indent >= item.contentIndent || text === "" || isCode || readField(text) !== undefined) return true;
  // As in Markdown, a wrapped line needs no indentation.
  const followsBlankLine = item.details.at(-1) === "";
  return !followsBlankLine && !startsNewBlock(text);
}

function addLine(item: Item, { indent, text, isCode }: Line): void {
  const field = isCode ? undefined : readField(text);
  if (field !== undefined) {
    item.fields.push(field);
    return;
  }
  const isEscaped = !isCode && text.startsWith("\\") && needsEscape(text.slice(1));
  const indentation = text === "" ? "" : " ".repeat(Math.max(0, indent - item.contentIndent));
  item.details.push(indentation + (isEscaped ? text.slice(1) : text));
}

const valuesOf = ({ fields }: Item, name: Field["name"]): string[] =>
  fields.filter((field) => field.name === name).map(({ value }) => value);

const writtenId = (item: Item): string | undefined => valuesOf(item, "id").at(-1)?.replaceAll("`", "");

function writtenIds(items: readonly Item[], name: string): Set<string> {
  const ids = new Set<string>();
  for (const id of items.flatMap((item) => writtenId(item) ?? [])) {
    if (ids.has(id)) throw badRequest(`${name}: two tasks have the id ${id}`, "rename one");
    ids.add(id);
  }
  return ids;
}

/** A task without an id gets its position, or else the next number that is free. */
function takeFreeId(usedIds: Set<string>, position: number): string {
  let number = position;
  while (usedIds.has(String(number))) number += 1;
  usedIds.add(String(number));
  return String(number);
}

function entryOf(item: Item, id: string): Entry {
  const { title, after } = readTitle(item.title);
  return {
    id,
    text: [title, ...item.details].join("\n").trim(),
    check: valuesOf(item, "check").join("\n"),
    after: [...after, ...valuesOf(item, "after").flatMap(parseIds)],
    isTicked: item.isTicked,
  };
}
