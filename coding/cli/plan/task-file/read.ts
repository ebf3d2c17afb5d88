/**
 * Reads the file of `cotal do --plan --file`: a checklist, or a task list of spec-kit, OpenSpec, Kiro or superpowers.
 *
 * Invariant: an order that the file states is either applied, or reported as a doubt.
 */
import type { PlanTask } from "../../../contract/plan.ts";
import { assertItemCount } from "../checklist/items.ts";
import { readBlocks } from "./blocks.ts";
import { type File, readContent } from "./content.ts";
import { explainLayout } from "./explain.ts";
import { type Task, TaskNames } from "./names.ts";
import { orderTasks } from "./order.ts";
import { readOutline } from "./outline.ts";
import { Remarks } from "./remarks.ts";
import { readWaves } from "./waves.ts";

/** The first and the last line of a task in its file. */
export type Span = readonly [first: number, last: number];

export type TaskFile = {
  /** The tasks that are not ticked. */
  readonly tasks: PlanTask[];
  readonly ticked: Pick<PlanTask, "id" | "text">[];
  /** By the task's id. */
  readonly spans: ReadonlyMap<string, Span>;
  /** The text outside the tasks. */
  readonly prose: string;
  readonly notes: readonly string[];
  readonly doubts: readonly string[];
};

/** `name` is the file's, for messages. The tasks whose ids are in `skipped` are read as if they were ticked. */
export function readTaskFile(source: string, name: string, skipped: readonly string[] = []): TaskFile {
  const { blocks, frontMatter } = readBlocks(source, name);
  const outline = readOutline(blocks);
  assertItemCount(outline.tasks, name);
  const file: File = { outline, names: new TaskNames(outline, name), remarks: new Remarks(name) };

  const isOpen = ({ id, isTicked }: Task): boolean => !isTicked && !skipped.includes(id);
  const all = file.names.tasks.map((task) => [task, readContent(task, file)] as const);
  const contents = new Map(all.filter(([task]) => isOpen(task)));
  const waves = readWaves(file);
  const dependencies = orderTasks(contents, file, waves);
  explainLayout(contents, file, { frontMatter, hasWaves: waves !== undefined });

  const tasks = Array.from(contents, ([task, { text, check, unknownIds }]) => {
    const after = [...(dependencies.get(task) ?? []).map(({ id }) => id), ...unknownIds];
    return { id: task.id, text, check, after };
  });
  const prose = outline.prose.map(({ text }) => text).join("\n");
  return {
    tasks,
    ticked: all.flatMap(([task, { text }]) => (isOpen(task) ? [] : { id: task.id, text })),
    spans: new Map(file.names.tasks.map(({ id, line, body }) => [id, [line.number, (body.at(-1) ?? line).number]])),
    prose: prose.trim(),
    notes: file.remarks.notes,
    doubts: file.remarks.doubts,
  };
}
