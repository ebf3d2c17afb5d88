/** Splits a task file into items and lines of prose. An item is a checkbox, or a heading such as `### Task 1`. */
import { type Item, groupLines } from "../checklist/items.ts";
import { type Line, readLines } from "../checklist/lines.ts";
import { LINE_BREAK, isTick, readTaskLine } from "../checklist/syntax.ts";
import { type Heading, type Label, isMarkedHeading, readHeading, taskLabelOf } from "./labels.ts";

/** Kiro marks a task in progress with `[-]`, and a queued one with `[~]`. Other tools use `[/]` and `[>]`. */
const OPEN_MARKS = ["", "-", "~", "/", ">"];
const FRONT_MATTER_FENCE = "---";
/** `title: Tasks`. */
const YAML_KEY = /^[\w-]+:(?:\s|$)/;
/** `✅`, `[x]` or `(done)` at the start or the end of a task's heading. */
const DONE_MARK = /^(?:✅|\[x\])|(?:✅(?:\s?(?:done|completed?))?|\[x\]|[([](?:done|completed?)[)\]])$/i;

/** An item with its place in the file. */
export type WrittenTask = Item & {
  readonly label: Label | undefined;
  /** The headings that it is under, outermost first. */
  readonly headings: readonly Heading[];
  /** The same for items with no prose between them. */
  readonly list: number;
  /** The ticked task that it is part of. An open one has its subtasks in its body. */
  readonly parent: WrittenTask | undefined;
};

export const headingOf = ({ text, isCode }: Line): Heading | undefined => (isCode ? undefined : readHeading(text));

/** Whether the item is a heading with its section, and not a checkbox. */
export const isSection = ({ contentIndent }: Item): boolean => contentIndent === 0;

export function readBlocks(source: string, name: string): { blocks: (Item | Line)[]; frontMatter: string[] } {
  const written = source.split(LINE_BREAK);
  const frontMatter = frontMatterOf(written);
  // Blank lines keep the line numbers.
  const rest = written.map((line, index) => (index < frontMatter.length ? "" : line)).join("\n");
  const lines = readLinesLeniently(rest, name);
  const rules = { openMarks: OPEN_MARKS, isDivider: (text: string) => readHeading(text) !== undefined };
  const blocks = splitAtTaskHeadings(lines).flatMap((part) => {
    const [first, ...body] = part.lines;
    return part.task && first ? [sectionOf(part.task, first, body)] : groupLines(part.lines, name, rules);
  });
  return { blocks, frontMatter };
}

/** Includes both fences. Tasks between two horizontal rules are not front matter. */
function frontMatterOf(lines: readonly string[]): string[] {
  const isFence = (line: string): boolean => line.trim() === FRONT_MATTER_FENCE;
  const start = lines.findIndex((line) => line.trim() !== "");
  if (!isFence(lines[start] ?? "")) return [];
  const end = lines.findIndex((line, index) => index > start && isFence(line));
  const matter = lines.slice(0, end + 1);
  const isYaml = matter.some((line) => YAML_KEY.test(line)) && !matter.some((line) => readTaskLine(line.trim()));
  return isYaml ? matter : [];
}

/** Markdown's rule for fences applies, unless it leaves a block open, or the file has task headings and quotes code. */
function readLinesLeniently(source: string, name: string): Line[] {
  const tryToRead = (nestsFences: boolean): Line[] | undefined => {
    try {
      return readLines(source, name, { nestsFences });
    } catch {
      return undefined;
    }
  };
  const countTasks = (lines: readonly Line[] = []): number =>
    lines.filter((line) => taskLabelOf(headingOf(line)) !== undefined).length;
  const strict = tryToRead(false);
  if (strict?.every(({ text }) => taskLabelOf(readHeading(text)) === undefined) === true) return strict;
  const nested = tryToRead(true);
  const prefersNested = countTasks(nested) >= Math.max(1, countTasks(strict));
  // If neither can be read, this throws the reason.
  return (prefersNested ? nested : strict) ?? nested ?? readLines(source, name);
}

type Part = { readonly task: Heading | undefined; readonly lines: Line[] };

/** A task's section ends at the next heading that is not below its own. */
function splitAtTaskHeadings(lines: readonly Line[]): Part[] {
  const title = titleLineOf(lines);
  let part: Part = { task: undefined, lines: [] };
  const parts = [part];
  for (const line of lines) {
    const heading = headingOf(line);
    const isInTask = part.task !== undefined && (heading === undefined || heading.level > part.task.level);
    const startsTask = line !== title && taskLabelOf(heading) !== undefined;
    if (!isInTask && (startsTask || part.task !== undefined)) {
      part = { task: startsTask ? heading : undefined, lines: [] };
      parts.push(part);
    }
    part.lines.push(line);
  }
  return parts;
}

/** A first heading such as `# Task 12: Log in` names the whole file, unless a heading like it follows. */
function titleLineOf(lines: readonly Line[]): Line | undefined {
  const [first, ...others] = lines.flatMap((line) => {
    const heading = headingOf(line);
    return heading !== undefined && isMarkedHeading(heading) ? { line, heading } : [];
  });
  const hasSibling = others.some(({ heading }) => heading.level === first?.heading.level && taskLabelOf(heading));
  const hasSteps = first !== undefined && first.heading.level > 2;
  return hasSibling || hasSteps ? undefined : first?.line;
}

/** A section is done if all its boxes are ticked, or if its heading says so. */
function sectionOf({ title }: Heading, line: Line, lines: readonly Line[]): Item {
  const end = lines.findLastIndex(({ text }) => text !== "" && text !== FRONT_MATTER_FENCE);
  const body = lines.slice(0, end + 1);
  const boxes = body.flatMap(({ text, isCode }) => (isCode ? undefined : readTaskLine(text)) ?? []);
  const isTicked = DONE_MARK.test(title) || (boxes.length > 0 && boxes.every(({ mark }) => isTick(mark)));
  return { line, title, mark: "", listNumber: undefined, contentIndent: 0, isTicked, body };
}
