/** Gives each task of a file its id, and finds the tasks that a number or a name in the file refers to. */
import { takeFreeId, uniqueIds } from "../checklist/items.ts";
import type { Line } from "../checklist/lines.ts";
import { writtenId } from "../checklist/parse.ts";
import { readTaskLine } from "../checklist/syntax.ts";
import { type WrittenTask, headingOf, isSection } from "./blocks.ts";
import { type Label, readLabel, taskLabelOf } from "./labels.ts";
import type { Outline } from "./outline.ts";

export type Task = WrittenTask & {
  readonly id: string;
  /** Its position among all tasks, from 0. */
  readonly index: number;
  /** True if the id is a position that a person may count differently, because of subtasks or restarted numbers. */
  readonly hasUnclearNumber: boolean;
};

export type Kind = "task" | "phase" | "story";

/** spec-kit's `[US2]`, or `User Story 2` in a heading. */
const STORY = /\[US(?<tag>\d+)\]|\buser story (?<heading>\d+)/i;
/** The `T00` of `T003`. */
const CODE_PREFIX = /^(?:t-?)?0*(?=\d)/;

/** `T003`, `003` and `3` are the same number. */
const keyOf = (kind: Kind, number: string): string => `${kind} ${number.toLowerCase().replace(CODE_PREFIX, "")}`;

/** In another tool's file, `- id: the primary key` is text. */
export function isIdField(task: WrittenTask, { text }: Line, { order }: Outline): boolean {
  return order !== "sequence" || (!isSection(task) && text.startsWith("id:"));
}

export function subtaskLabelOf(line: Line): Label | undefined {
  const box = line.isCode ? undefined : readTaskLine(line.text);
  const label = box === undefined ? taskLabelOf(headingOf(line)) : readLabel(box.title);
  return label?.kind === "step" ? undefined : label;
}

export class TaskNames {
  readonly tasks: readonly Task[];
  readonly #byId: ReadonlyMap<string, Task>;
  readonly #byNumber = new Map<string, Task[]>();

  /** `name` is the file's, for errors. */
  constructor(outline: Outline, name: string) {
    this.tasks = withIds(outline, name);
    this.#byId = new Map(this.tasks.map((task) => [task.id, task]));
    for (const task of this.tasks) {
      for (const key of new Set(keysOf(task, outline))) this.#byNumber.set(key, [...this.#numbered(key), task]);
    }
  }

  /** Returns no task if the number is unknown. `line` is where the file uses it. */
  find(kind: Kind, number: string, line: number): Task[] {
    const numbered = this.#numbered(keyOf(kind, number));
    if (kind !== "task") return numbered;
    // Where the numbers start again in each part of a file, the nearest task above is meant.
    const nearest = numbered.findLast((task) => task.line.number <= line) ?? numbered[0];
    const task = numbered.length > 1 ? nearest : (this.#byId.get(number) ?? nearest);
    // OpenSpec's `2` is the heading above `2.1` and `2.2`.
    return task === undefined ? this.#underOutlineHeading(number) : this.#withSubtasks(task);
  }

  #numbered(key: string): Task[] {
    return this.#byNumber.get(key) ?? [];
  }

  #underOutlineHeading(number: string): Task[] {
    return this.#numbered(keyOf("phase", number)).filter(({ label }) => label?.id.startsWith(`${number}.`));
  }

  /** A ticked task may still have open subtasks. */
  #withSubtasks(task: Task): Task[] {
    const lines = new Set([task.line]);
    const found = [task];
    for (let next = this.tasks[task.index + 1]; next?.parent && lines.has(next.parent.line);) {
      lines.add(next.line);
      found.push(next);
      next = this.tasks[next.index + 1];
    }
    return found;
  }
}

function keysOf(task: Task, { isLabelled }: Outline): string[] {
  const subtasks = isLabelled ? task.body.flatMap((line) => subtaskLabelOf(line)?.id ?? []) : [];
  // The steps of one task can be numbered from 1 again.
  const ownNumbers = subtasks.filter((id) => id.includes(".") || CODE_PREFIX.exec(id.toLowerCase())?.[0]);
  const stories = [task.title, ...task.headings.map(({ title }) => title)].map((text) => STORY.exec(text)?.groups);
  return [
    ...[task.label?.id ?? [], ownNumbers].flat().map((number) => keyOf("task", number)),
    ...task.headings.flatMap(({ number }) => (number === undefined ? [] : keyOf("phase", number))),
    ...stories.flatMap((story) => (story === undefined ? [] : keyOf("story", story["tag"] ?? story["heading"] ?? ""))),
  ];
}

/** An id is the first of: the field `id`, the label, the number in a numbered list, and the position. */
function withIds(outline: Outline, name: string): Task[] {
  const { tasks } = outline;
  const written = tasks.map((task) =>
    writtenId({ ...task, body: task.body.filter((line) => isIdField(task, line, outline)) }),
  );
  const usedIds = uniqueIds(written, name);
  const listNumbers = tasks.flatMap(({ listNumber, parent }) => (parent === undefined ? (listNumber ?? []) : []));
  const distinctNumbers = new Set(listNumbers).size;
  const usesListNumbers = listNumbers.length > 0 && distinctNumbers === listNumbers.length;
  // Markdown counts a list in which every item is `1.`, so only other repeats are unclear.
  const numbersRestart = !usesListNumbers && distinctNumbers > 1;

  const numbers = new Map<Line, string>();
  for (const [index, { line, label, listNumber, parent }] of tasks.entries()) {
    const parentNumber = parent && numbers.get(parent.line);
    const ownNumber = label?.id ?? (usesListNumbers && parent === undefined ? listNumber?.toString() : undefined);
    const id = written[index] ?? (ownNumber && takeId(usedIds, ownNumber));
    if (id !== undefined) numbers.set(line, id);
    else if (parentNumber !== undefined && (usesListNumbers || outline.isLabelled))
      numbers.set(line, takeSubtaskId(usedIds, parentNumber));
  }
  const firstSubtask = tasks.findIndex(({ parent }) => parent !== undefined);
  return tasks.map((task, index) => {
    const number = numbers.get(task.line);
    const isUnclear = numbersRestart || (firstSubtask !== -1 && index >= firstSubtask);
    const id = number ?? takeFreeId(usedIds, index + 1);
    return { ...task, id, index, hasUnclearNumber: number === undefined && isUnclear };
  });
}

/** A repeated `3` becomes `3-2`. */
function takeId(usedIds: Set<string>, wanted: string): string {
  let id = wanted;
  for (let repeat = 2; usedIds.has(id); repeat += 1) id = `${wanted}-${repeat}`;
  usedIds.add(id);
  return id;
}

function takeSubtaskId(usedIds: Set<string>, parentId: string): string {
  let number = 1;
  while (usedIds.has(`${parentId}.${number}`)) number += 1;
  return takeId(usedIds, `${parentId}.${number}`);
}
