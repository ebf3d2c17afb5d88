/** Groups the lines of a checklist into items, each with the lines that belong to it. */
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import type { Line } from "./lines.ts";
import {
  HOW_TO_WRITE_A_TASK,
  type TaskLine,
  isTick,
  needsEscape,
  readField,
  readTaskLine,
  startsNewBlock,
} from "./syntax.ts";

/** A task as it is written. */
export type Item = TaskLine & {
  readonly line: Line;
  /** A line with at least this indentation is nested in the item. */
  readonly contentIndent: number;
  readonly isTicked: boolean;
  readonly body: Line[];
};

type Rules = {
  /** What a box that is not ticked may contain. */
  readonly openMarks: readonly string[];
  /** Whether a line without indentation starts a new part of the file, although Markdown would not think so. */
  readonly isDivider?: (text: string) => boolean;
};

export const MAX_TASKS = 200;
/** Including ticked ones. */
const MAX_ITEMS = 2000;
const BULLET_WIDTH = "- ".length;

export const isItem = (block: Item | Line): block is Item => "body" in block;

/** Each line starts an item, belongs to the item above it, or is returned as prose. `name` is the file's, for errors. */
export function groupLines(lines: readonly Line[], name: string, rules: Rules): (Item | Line)[] {
  const blocks: (Item | Line)[] = [];
  let current: Item | undefined;
  for (const line of lines) {
    const task = line.isCode ? undefined : readTaskLine(line.text);
    if (task !== undefined && !isSubtaskOf(current, line)) {
      current = startItem(task, line, name, rules);
      blocks.push(current);
    } else if (current !== undefined && belongsTo(current, line, rules)) {
      current.body.push(line);
    } else {
      current = undefined;
      blocks.push(line);
    }
  }
  return blocks;
}

/** A box nested in an open item is one of its details. In a ticked item it is a task, or it would be skipped too. */
function isSubtaskOf(item: Item | undefined, { indent }: Line): boolean {
  return item !== undefined && !item.isTicked && indent >= item.contentIndent;
}

function startItem(task: TaskLine, line: Line, name: string, { openMarks }: Rules): Item {
  const isTicked = isTick(task.mark);
  if (!isTicked && !openMarks.includes(task.mark))
    throw badRequest(`${name}:${line.number}: [${task.mark}] is neither [ ] nor [x]`, HOW_TO_WRITE_A_TASK);
  if (task.title === "") throw badRequest(`${name}:${line.number}: the task has no text`, HOW_TO_WRITE_A_TASK);
  return { ...task, line, contentIndent: line.indent + BULLET_WIDTH, isTicked, body: [] };
}

function belongsTo(item: Item, { indent, text, isCode }: Line, { isDivider }: Rules): boolean {
  if (indent >= item.contentIndent || text === "" || isCode || readField(text) !== undefined) return true;
  // As in Markdown, a wrapped line needs no indentation.
  const followsBlankLine = item.body.at(-1)?.text === "";
  return !followsBlankLine && !startsNewBlock(text) && isDivider?.(text) !== true;
}

/** Joins a title and those lines of the item's body that are not fields. */
export function textOf({ contentIndent }: Item, title: string, details: readonly Line[]): string {
  const unescaped = details.map(({ indent, text, isCode }) => {
    const isEscaped = !isCode && text.startsWith("\\") && needsEscape(text.slice(1));
    const indentation = text === "" ? "" : " ".repeat(Math.max(0, indent - contentIndent));
    return indentation + (isEscaped ? text.slice(1) : text);
  });
  return [title, ...unescaped].join("\n").trim();
}

export function assertItemCount(items: readonly Item[], name: string): void {
  if (items.length > MAX_ITEMS)
    throw badRequest(`${name} has more than ${MAX_ITEMS} tasks`, `keep at most ${MAX_TASKS} open ones`);
  assertCount(items.filter(({ isTicked }) => !isTicked).length, name);
}

/** A much longer list would not fit in the request that lets the workflow refuse it. */
export function assertCount(count: number, name: string): void {
  if (count > MAX_TASKS)
    throw badRequest(`${name} has ${count} tasks, but the limit is ${MAX_TASKS}`, "split the plan");
}

/** Returns the ids that the items' `id` fields give, or throws if two are the same. */
export function uniqueIds(written: readonly (string | undefined)[], name: string): Set<string> {
  const ids = new Set<string>();
  for (const id of written.flatMap((each) => each ?? [])) {
    if (ids.has(id)) throw badRequest(`${name}: two tasks have the id ${id}`, "rename one");
    ids.add(id);
  }
  return ids;
}

/** A task without an id gets its position, or else the next number that is free. */
export function takeFreeId(usedIds: Set<string>, position: number): string {
  let number = position;
  while (usedIds.has(String(number))) number += 1;
  usedIds.add(String(number));
  return String(number);
}
