/**
 * Reads Kiro's block of waves, such as `{ "waves": [{ "id": 0, "tasks": ["1.1", "2.1"] }] }`. All of a wave comes before
 * the next wave. A wave names subtasks, but a plan's task is a whole box, so one task can have parts in several waves.
 */
import stripJsonComments from "strip-json-comments";
import { parseDocument } from "yaml";
import { z } from "zod";
import type { Line } from "../checklist/lines.ts";
import { isTick, readTaskLine } from "../checklist/syntax.ts";
import type { File } from "./content.ts";
import { type Task, subtaskLabelOf } from "./names.ts";

/** The positions of the first and the last wave that have an open part of a task. */
export type WaveRange = { readonly first: number; readonly last: number };
export type Waves = {
  /** Where the block names its waves. */
  readonly line: Line;
  readonly ranges: ReadonlyMap<Task, WaveRange>;
  /** What the block has that was not understood. */
  readonly problems: readonly string[];
};

/** `"waves": [` in JSON, or `waves:` in YAML. */
const WAVES_KEY = /"waves"\s*:|^waves:/;
/** `dependencies`, `depends_on`, `blockedBy` or `after`. */
const ORDER_KEY = /^(?:depend|blocked|after|requires|prerequisite)/i;
/** Bounds the time spent on parsing. A second block is a doubt anyway. */
const MAX_BLOCKS = 5;
const MAX_LISTED = 5;

const TaskIds = z.array(z.string());
const Wave = z.looseObject({ id: z.string().optional(), wave: z.string().optional(), tasks: TaskIds });
type Wave = z.infer<typeof Wave>;
const Graph = z.looseObject({ waves: z.array(z.union([Wave, TaskIds.transform((tasks): Wave => ({ tasks }))])) });
type Graph = z.infer<typeof Graph>;

/** Returns undefined if the file has no block of waves that can be read. */
export function readWaves(file: File): Waves | undefined {
  const { outline, remarks } = file;
  // A block directly below a task belongs to that task's text, where other code can have the word too.
  const inTasks = outline.tasks.flatMap(({ body }) => blocksIn(body)).filter(({ graph }) => graph !== undefined);
  const [block, ...others] = [...blocksIn(outline.prose), ...inTasks];
  if (block === undefined) return undefined;
  for (const other of others) remarks.doubt(other.line, "only one block of waves is read");
  const { line, graph } = block;
  if (graph === undefined || !hasAscendingNumbers(graph.waves)) {
    remarks.doubt(line, "these waves were not understood, so their order was not applied");
    return undefined;
  }

  const ranges = new Map<Task, WaveRange>();
  const unknownIds: string[] = [];
  for (const [position, wave] of graph.waves.entries()) {
    for (const id of wave.tasks) {
      const tasks = file.names.find("task", id, line.number);
      if (tasks.length === 0) unknownIds.push(id);
      for (const task of tasks.filter((each) => !hasTickedSubtask(each, id)))
        ranges.set(task, { first: ranges.get(task)?.first ?? position, last: position });
    }
  }
  const unread = unreadOrderKeys(graph);
  const problems = [
    ...(unknownIds.length > 0 ? [`the waves name tasks that are not in the file (${listSome(unknownIds)})`] : []),
    ...(unread.length > 0 ? [`the order in ${listSome(unread)} was not applied`] : []),
  ];
  return { line, ranges, problems };
}

export function listSome(items: readonly string[]): string {
  const more = items.length > MAX_LISTED ? ` and ${items.length - MAX_LISTED} more` : "";
  return `${items.slice(0, MAX_LISTED).join(", ")}${more}`;
}

function blocksIn(lines: readonly Line[]): { readonly line: Line; readonly graph: Graph | undefined }[] {
  const starts = lines.filter(({ text }) => WAVES_KEY.test(text)).slice(0, MAX_BLOCKS);
  return starts.map((line) => ({ line, graph: parseGraph(codeAround(line, lines)) }));
}

/** Returns the text of the code block that has the line, or no text if the line is not code. */
function codeAround(line: Line, lines: readonly Line[]): string {
  const position = lines.indexOf(line);
  const openingFence = lines.findLastIndex(({ isCode }, index) => index <= position && !isCode);
  const end = lines.findIndex(({ isCode }, index) => index >= position && !isCode);
  // The closing fence counts as code.
  const code = lines.slice(openingFence + 1, end === -1 ? undefined : end).slice(0, -1);
  return code.map(({ indent, text }) => " ".repeat(indent) + text).join("\n");
}

/** JSON is YAML too. The failsafe schema reads every value as text, so that `1.10` does not become `1.1`. */
function parseGraph(code: string): Graph | undefined {
  const document = parseDocument(stripJsonComments(code), { schema: "failsafe" });
  if (document.errors.length > 0) return undefined;
  try {
    return Graph.safeParse(document.toJS()).data;
  } catch {
    // It has an alias that cannot be resolved.
    return undefined;
  }
}

const nameOf = ({ id, wave }: Wave): string | undefined => id ?? wave;

/** Otherwise it is unclear whether the numbers or the positions give the order. */
function hasAscendingNumbers(waves: readonly Wave[]): boolean {
  const numbers = waves.map((wave) => Number(nameOf(wave))).filter((number) => !Number.isNaN(number));
  return numbers.every((number, index) => number > (numbers[index - 1] ?? -Infinity));
}

function hasTickedSubtask({ body }: Task, id: string): boolean {
  return body.some((line) => subtaskLabelOf(line)?.id === id && isTick(readTaskLine(line.text)?.mark ?? ""));
}

/** Lists the fields that give an order of their own. A wave's dependency on earlier waves is met anyway. */
function unreadOrderKeys(graph: Graph): string[] {
  const orderKeysOf = (record: object): string[] => Object.keys(record).filter((key) => ORDER_KEY.test(key));
  const ofWaves = graph.waves.flatMap((wave, position) => {
    const earlier = graph.waves.slice(0, position).flatMap((each) => [nameOf(each), ...each.tasks]);
    return orderKeysOf(wave).filter((key) => ![wave[key]].flat().every((name) => earlier.includes(String(name))));
  });
  return [...new Set([...orderKeysOf(graph), ...ofWaves])];
}

/** Whether all of one task is in earlier waves than all of the other. */
function isInEarlierWaves({ ranges }: Waves, task: Task, other: Task): boolean {
  return (ranges.get(task)?.last ?? Infinity) < (ranges.get(other)?.first ?? -Infinity);
}

/** Whether some of one task is in an earlier wave than some of the other. */
export function hasEarlierPart({ ranges }: Waves, task: Task, other: Task): boolean {
  return (ranges.get(task)?.first ?? Infinity) < (ranges.get(other)?.last ?? -Infinity);
}

/**
 * Keeps the file's order, except that a task follows those in earlier waves. Kiro leaves its checkpoints out of the waves,
 * so a task without a wave follows all the tasks above it.
 */
export function sortedByWaves(tasks: readonly Task[], waves: Waves): Task[] {
  const waiting = [...tasks];
  const isReady = (task: Task, index: number): boolean =>
    waves.ranges.has(task) ? !waiting.some((other) => isInEarlierWaves(waves, other, task)) : index === 0;
  const sorted: Task[] = [];
  while (waiting.length > 0) sorted.push(...waiting.splice(waiting.findIndex(isReady), 1));
  return sorted;
}
