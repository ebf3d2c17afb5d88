/** Decides which items of a file are its tasks, where each is, and whether the file's layout orders them. */
import { type Item, MAX_TASKS, isItem } from "../checklist/items.ts";
import type { Line } from "../checklist/lines.ts";
import { fieldOf } from "../checklist/parse.ts";
import { readTitle } from "../checklist/syntax.ts";
import { type WrittenTask, headingOf, isSection } from "./blocks.ts";
import { type Heading, readLabel } from "./labels.ts";
import { mergeByHeading } from "./merge.ts";

export type Outline = {
  readonly tasks: readonly WrittenTask[];
  /** Boxes that are not tasks, such as acceptance criteria. They are also in `prose`. */
  readonly criteria: readonly WrittenTask[];
  readonly prose: readonly Line[];
  /** Whether the tasks have labels such as `T001` or `1.2`. */
  readonly isLabelled: boolean;
  /** Whether each heading became one task, because the file has too many. */
  readonly isMerged: boolean;
  /** With `sequence`, each task follows the one before it. With `phases`, each phase follows the one before it. */
  readonly order: "sequence" | "phases" | "none";
};

/** `Acceptance Criteria`, `Validation Checklist` or `Definition of Done`. */
const CRITERIA_HEADING = /criteria|checklist|acceptance|definition of done|metrics/i;
/** Kiro's `- _Requirements: 1.1_`, in any language. */
const KIRO_REFERENCE = /^- _[^_:：]{1,30}[:：].*_$/;

export function readOutline(blocks: readonly (Item | Line)[]): Outline {
  const placed = placeItems(blocks);
  const isLabelled = hasLabels(placed);
  const isCriterion = isLabelled ? criteriaAmong(placed) : () => false;
  const criteria = placed.filter(isCriterion);
  const items = placed.filter((item) => !isCriterion(item));
  const tasks = isLabelled ? joinSubtasks(items) : items.map((item) => ({ ...item, label: undefined }));
  const prose = [
    ...blocks.flatMap((block) => (isItem(block) ? [] : block)),
    ...criteria.flatMap(({ line, body }) => [line, ...body]),
  ].toSorted((a, b) => a.number - b.number);
  const order = orderOf(tasks, isLabelled);
  const isMerged = order === "sequence" && tasks.filter(({ isTicked }) => !isTicked).length > MAX_TASKS;
  return { tasks: isMerged ? mergeByHeading(tasks) : tasks, criteria, prose, isLabelled, isMerged, order };
}

function placeItems(blocks: readonly (Item | Line)[]): WrittenTask[] {
  const placed: WrittenTask[] = [];
  let headings: Heading[] = [];
  let list = 0;
  for (const block of blocks) {
    if (isItem(block)) {
      const parent = isSection(block) ? undefined : parentOf(block, placed.at(-1), list);
      placed.push({ ...block, label: readLabel(block.title), headings, list, parent });
    } else if (block.text !== "") {
      list += 1;
      const heading = headingOf(block);
      if (heading !== undefined) headings = [...headings.filter(({ level }) => level < heading.level), heading];
    }
  }
  return placed;
}

function parentOf({ line }: Item, previous: WrittenTask | undefined, list: number): WrittenTask | undefined {
  let candidate = previous?.list === list ? previous : undefined;
  while (candidate !== undefined && line.indent < candidate.contentIndent) candidate = candidate.parent;
  return candidate;
}

const hasCodeOrHeading = (item: WrittenTask): boolean => isSection(item) || item.label?.kind === "code";

/** One title that starts with a number, such as `1.5 GB uploads fail`, does not make a numbered list. */
function hasLabels(items: readonly WrittenTask[]): boolean {
  const outer = items.filter((item) => item.parent === undefined && !isUnderCriteriaHeading(item));
  const labelled = outer.filter(({ label }) => label !== undefined);
  return items.some(hasCodeOrHeading) || (labelled.length >= 2 && labelled.length >= outer.length / 2);
}

function isUnderCriteriaHeading({ headings }: WrittenTask): boolean {
  const heading = headings.at(-1);
  return heading?.phase === undefined && CRITERIA_HEADING.test(heading?.title ?? "");
}

/**
 * spec-kit and superpowers label every task, so their other lists of boxes are criteria, unless they are all that a phase
 * has. In other files, only a heading can tell.
 */
function criteriaAmong(items: readonly WrittenTask[]): (item: WrittenTask) => boolean {
  const labelsEveryTask = items.some(hasCodeOrHeading);
  const labelled = items.filter(labelsEveryTask ? hasCodeOrHeading : ({ label }) => label !== undefined);
  const listsOfTasks = new Set(labelled.filter((item) => !isSection(item)).map(({ list }) => list));
  const headingsOfTasks = new Set(labelled.flatMap(({ headings }) => headings));
  return (item) => {
    if (isSection(item) || listsOfTasks.has(item.list)) return false;
    if (!labelsEveryTask) return isUnderCriteriaHeading(item);
    const heading = item.headings.at(-1);
    return heading?.phase !== "named" || headingsOfTasks.has(heading) || CRITERIA_HEADING.test(heading.title);
  };
}

/** Kiro often does not indent `2.1` below `2.`. It is then treated as if it did. */
function joinSubtasks(items: readonly WrittenTask[]): WrittenTask[] {
  const tasks: WrittenTask[] = [];
  for (const item of items) {
    const isPartOf = ({ label }: WrittenTask): boolean =>
      label?.kind === "outline" && item.label?.id.startsWith(`${label.id}.`) === true;
    const previous = tasks.at(-1);
    const whole = [previous, previous?.parent].find((each) => each !== undefined && isPartOf(each));
    if (whole === undefined) tasks.push(item);
    else if (whole.isTicked) tasks.push({ ...item, parent: whole });
    else
      whole.body.push(
        ...[item.line, ...item.body].map((line) => indented(line, whole.contentIndent - item.line.indent)),
      );
  }
  return tasks;
}

const indented = (line: Line, spaces: number): Line => ({ ...line, indent: line.indent + spaces });

/** The innermost numbered heading. Outside of any, such as under `Final polish`, the nearest heading. */
export const phaseOf = ({ headings }: WrittenTask): Heading | undefined =>
  headings.findLast(({ phase }) => phase !== undefined) ?? headings.at(-1);

function orderOf(tasks: readonly WrittenTask[], isLabelled: boolean): Outline["order"] {
  if (isLabelled && !statesItsOwnOrder(tasks)) return "sequence";
  const phases = [...new Set(tasks.map(phaseOf))].filter((heading) => heading?.phase !== undefined);
  if (phases.length < 2) return "none";
  const isOpenSpec = phases.some((heading) => heading?.phase === "outline") && !tasks.some(hasOwnFields);
  return isOpenSpec ? "sequence" : "phases";
}

/** Unlike Kiro, a person who writes `1.`, `2.` and dependencies numbers the tasks only to refer to them. */
function statesItsOwnOrder(tasks: readonly WrittenTask[]): boolean {
  const isPlainlyNumbered = ({ label, parent }: WrittenTask): boolean =>
    label === undefined || parent !== undefined || (label.kind !== "code" && !label.id.includes("."));
  const isFromTool = (task: WrittenTask): boolean =>
    isSection(task) || task.label?.isParallel === true || task.body.some(({ text }) => KIRO_REFERENCE.test(text));
  return tasks.every(isPlainlyNumbered) && !tasks.some(isFromTool) && tasks.some(hasOwnFields);
}

/** `after: 1`, `depends on: 1` or `id: api`, as the manual spells them. */
const OWN_FIELD = /^(?:id|after|depends on|blocked by):/i;

function hasOwnFields({ title, body }: WrittenTask): boolean {
  return readTitle(title).after.length > 0 || body.some((line) => fieldOf(line) && OWN_FIELD.test(line.text));
}
