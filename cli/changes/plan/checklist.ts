/** Reads and writes a plan as a Markdown checklist. The workflow checks its dependencies. */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { type PlanEdit, type PlanTask, freeId, parseIds } from "../../../shared/changes/contract/plan.ts";

export type Entry = PlanTask & { readonly isTicked: boolean };
/** `prose` is the text outside the tasks. */
type Checklist = { readonly entries: Entry[]; readonly prose: string };
type Item = { indent: number; isTicked: boolean; lines: string[]; id?: string; checks: string[]; after: string[] };

const MAX_TASKS = 200;
/** Including ticked ones. */
const MAX_ITEMS = 2000;
const ITEM = /^(?:[-*+•–—]|\d+[.)])?\s*\[\s{0,4}([^\s\]\d]?)\s{0,4}\](?![(:])\s*(.*)$/u;
const FIELD =
  /^(?:[-*+]\s+)?\*{0,2}(id|check|after|depends[\s_-]?on|dependencies|blocked[\s_-]?by)\*{0,2}\s*:(?:\*\*)?\s*(.*)$/i;
const INLINE_AFTER = /\((?:after\s*:|after(?=\s+#?\d+[,)])|(?:depends\son|blocked\sby):?)([^()]*)\)$/i;
const FENCE = /^(?:`{3,}(?!.*`)|~{3,})/;
const EXAMPLE = 'write each task as "- [ ] TEXT"';

type Line = { readonly number: number; readonly indent: number; readonly text: string; readonly isCode: boolean };

/** Leaves out HTML comments that start a line, and marks fenced code. */
function* linesOf(source: string, name: string): Generator<Line> {
  let open: { readonly end: string; readonly number: number } | undefined;
  for (const [index, raw] of source.split(/\r\n?|[\n\u2028\u2029]/).entries()) {
    const [number, text] = [index + 1, raw.replace(/^[\s\u200b]+/, "").trimEnd()];
    const indent = (/^\s*/.exec(raw)?.[0] ?? "").replaceAll("\t", "    ").length;
    if (open === undefined && text.startsWith("<!--")) open = { end: "-->", number };
    if (open?.end === "-->") {
      if (text.includes(open.end)) open = undefined;
      continue;
    }
    yield { number, indent, text, isCode: open !== undefined };
    const fence = FENCE.exec(text)?.[0];
    if (open === undefined) open = fence === undefined ? undefined : { end: fence, number };
    else if (fence === text && fence.startsWith(open.end)) open = undefined;
  }
  if (open !== undefined)
    throw badRequest(`${name}:${open.number}: this block never ends`, `close it with ${open.end}`);
}

function addLine(item: Item, { indent, text, isCode }: Line): void {
  const [, field, value = ""] = (isCode ? undefined : FIELD.exec(text)) ?? [];
  const unescaped = !isCode && text.startsWith("\\") && needsEscape(text.slice(1)) ? text.slice(1) : text;
  if (field === undefined) item.lines.push(text && " ".repeat(Math.max(0, indent - item.indent - 2)) + unescaped);
  else if (field.toLowerCase() === "id") item.id = value.replaceAll("`", "");
  else if (field.toLowerCase() === "check") item.checks.push(value);
  else item.after.push(...parseIds(value));
}

/** A task without an id gets its position, or the next number that is neither used nor `reserved`. */
export function parseChecklist(source: string, name: string, reserved: readonly string[] = []): Checklist {
  const [items, prose]: [Item[], string[]] = [[], []];
  let current: Item | undefined;
  for (const line of linesOf(source, name)) {
    const { number, indent, text, isCode } = line;
    const [, mark, title = ""] = (isCode ? undefined : ITEM.exec(text)) ?? [];
    const isNested = current !== undefined && indent >= current.indent + 2;
    // The open items below a ticked one must not be skipped with it.
    if (mark !== undefined && !(isNested && current?.isTicked === false)) {
      if (!/^x?$/i.test(mark)) throw badRequest(`${name}:${number}: [${mark}] is neither [ ] nor [x]`, EXAMPLE);
      if (title === "") throw badRequest(`${name}:${number}: the task has no text`, EXAMPLE);
      current = { indent, isTicked: mark !== "", lines: [title], checks: [], after: [] };
      items.push(current);
    } else if (current !== undefined && (isNested || continues(current, line))) addLine(current, line);
    else {
      current = undefined;
      prose.push(text);
    }
  }
  if (items.length > MAX_ITEMS)
    throw badRequest(`${name} has more than ${MAX_ITEMS} tasks`, `keep at most ${MAX_TASKS} open ones`);
  assertCount(items.filter(({ isTicked }) => !isTicked).length, name);
  return { entries: entriesOf(items, name, reserved), prose: prose.join("\n").trim() };
}

/** As in Markdown, a wrapped line needs no indentation. */
const continues = ({ lines }: Item, { text, isCode }: Line): boolean =>
  text === "" || isCode || FIELD.test(text) || (lines.at(-1) !== "" && !/^(?:#|[-*+]\s|---|\d+[.)]\s)/.test(text));

function entriesOf(items: readonly Item[], name: string, reserved: readonly string[]): Entry[] {
  const ids = items.flatMap(({ id }) => id ?? []);
  const repeated = ids.find((id, index) => ids.indexOf(id) < index);
  if (repeated !== undefined) throw badRequest(`${name}: two tasks have the id ${repeated}`, "rename one");
  ids.push(...reserved);
  return items.map(({ id: given, lines: [title = "", ...rest], checks, after, isTicked }, index) => {
    const id = given ?? freeId(ids, index + 1);
    ids.push(id);
    const text = [title.replace(INLINE_AFTER, "").replace(/\)\\$/, ")").trim(), ...rest].join("\n").trim();
    const inline = parseIds(INLINE_AFTER.exec(title)?.[1] ?? "");
    return { id, text, check: checks.join("\n"), after: [...inline, ...after], isTicked };
  });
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

const needsEscape = (text: string): boolean =>
  FIELD.test(text) || FENCE.test(text) || text.startsWith("<!--") || text.startsWith("\\");

export function formatChecklist(tasks: readonly PlanTask[]): string {
  const escaped = (line: string): string => (needsEscape(line.trim()) ? line.replace(/^\s*/, "$&\\") : line);
  const items = tasks.map(({ id, text, check, after }) => {
    const [title = "", ...rest] = text.split(/\r\n?|[\n\u2028\u2029]/);
    const fields = [
      `id: ${id}`,
      ...(after.length > 0 ? [`after: ${after.join(", ")}`] : []),
      ...(check === "" ? [] : check.split("\n").map((line) => `check: ${line}`)),
    ];
    return [`- [ ] ${title.trim().replace(INLINE_AFTER, "$&\\")}`, ...rest.map(escaped), ...fields].join("\n  ");
  });
  return `${items.join("\n")}\n`;
}

/** Returns what a person changed in a checklist. Ticking a task drops it, because only a commit completes one. */
export function editBetween(before: string, after: string, ids: readonly string[]): PlanEdit {
  const read = (text: string): PlanTask[] =>
    parseChecklist(text, "the plan", ids).entries.flatMap(({ isTicked, ...task }) => (isTicked ? [] : task));
  const [stray = ""] = parseChecklist(after, "the plan").prose.split("\n");
  if (stray !== "") throw badRequest(`this line belongs to no task: ${stray}`, EXAMPLE);
  const [old, tasks] = [new Map(read(before).map((task) => [task.id, JSON.stringify(task)])), read(after)];
  return {
    add: tasks.filter(({ id }) => !old.has(id)),
    change: tasks.filter((task) => old.has(task.id) && old.get(task.id) !== JSON.stringify(task)),
    drop: [...old.keys()].filter((id) => !tasks.some((task) => task.id === id)),
  };
}

type Issue = { readonly number: number; readonly title: string; readonly body: string };

/** An issue names its dependencies as in "Depends on #3 and #4", or in a list below those words. */
export function taskOfIssue({ number, title, body }: Issue): PlanTask {
  const phrases = body.match(/(?:\bdepends on|\bblocked by|^after)(?:(?:[\s,:*&-]|and|\[[ x]\])*#\d+)+/gim) ?? [];
  const after = phrases.flatMap((phrase) => phrase.match(/\d+/g) ?? []);
  return { id: String(number), text: `${title}\n\n${body}`.trim(), check: "", after };
}
