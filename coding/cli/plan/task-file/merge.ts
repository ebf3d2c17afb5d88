/** Makes a list that is too long for a plan shorter, without losing a task or its order. */
import type { Line } from "../checklist/lines.ts";
import type { WrittenTask } from "./blocks.ts";
import type { Label } from "./labels.ts";

/** Turns the tasks under each heading into one task, whose steps they are. The tasks must be a sequence. */
export function mergeByHeading(tasks: readonly WrittenTask[]): WrittenTask[] {
  const groups: [WrittenTask, ...WrittenTask[]][] = [];
  for (const task of tasks) {
    const group = groups.at(-1);
    const heading = task.headings.at(-1);
    if (heading !== undefined && group?.[0].headings.at(-1) === heading) group.push(task);
    else groups.push([task]);
  }
  return groups.map((group) => (group.length === 1 ? group[0] : merge(group)));
}

function merge(group: readonly [WrittenTask, ...WrittenTask[]]): WrittenTask {
  const [first] = group;
  const title = first.headings.at(-1)?.title ?? first.title;
  const label: Label | undefined = first.label && { ...first.label, title, isParallel: false };
  const body = group.flatMap((task): Line[] => [task.line, ...task.body]);
  const isTicked = group.every((task) => task.isTicked);
  return { ...first, title, label, mark: "", contentIndent: 0, parent: undefined, isTicked, body };
}
