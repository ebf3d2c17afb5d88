/** Finds the places where a text names tasks, such as `T001-T003`, `Tasks 1 and 2` or `Phase 2`. */
import { NUMBER, PHASE_WORD, TASK_WORD } from "./labels.ts";
import type { Kind, Task, TaskNames } from "./names.ts";

/** A list of names, and where it is in the text. */
export type Reference = {
  readonly start: number;
  readonly end: number;
  readonly tasks: readonly Task[];
  /** True if one of its numbers is not in the file. */
  readonly hasUnknown: boolean;
};

const STORY_WORD = /us|user stor(?:y|ies)|stor(?:y|ies)/;
/** `Task `, `Phases `, `US`, the `T` of `T001`, or `#`. */
const PREFIX = new RegExp(
  `(?:${TASK_WORD.source})s?[\\s-]?#?|(?:${PHASE_WORD.source})s?\\s?|(?:${STORY_WORD.source})\\s?|T-?(?=\\d\\d)|#`,
);
/** `1-3`, `T001 – T003` or `1 through 3`. In `T001 - 3 files`, the dash is punctuation. */
const RANGE = /[-–~〜]|\.{2,3}|\s[-–~]\s(?=T)|\s(?:to|through)\s/;
const LIST = /\s?[,/+&、，]\s?(?:and\s)?|\sand\s/;
const NAME = `(?:${PREFIX.source})?${NUMBER.source}`;
const NAMES = new RegExp(
  `(?<![a-z\\d_/.-])(?:${PREFIX.source})${NUMBER.source}(?:(?:${RANGE.source}|${LIST.source})${NAME}){0,200}(?![a-z\\d])`,
  "gi",
);
/** One name of such a list. */
const MEMBER = new RegExp(`(?<range>${RANGE.source})?(?<prefix>${PREFIX.source})?(?<number>${NUMBER.source})`, "gi");
const PHASE_PREFIX = new RegExp(`^(?:${PHASE_WORD.source})`, "i");
const STORY_PREFIX = new RegExp(`^(?:${STORY_WORD.source})`, "i");

/** `line` is the number of the line that has the text. */
export function findReferences(text: string, line: number, names: TaskNames): Reference[] {
  return Array.from(text.matchAll(NAMES), ({ 0: list, index }) => ({
    start: index,
    end: index + list.length,
    ...resolve(list, line, names),
  }));
}

function resolve(list: string, line: number, names: TaskNames): Pick<Reference, "tasks" | "hasUnknown"> {
  const tasks = new Set<Task>();
  let hasUnknown = false;
  let kind: Kind = "task";
  let previous: Task | undefined;
  for (const { groups: { range, prefix, number = "" } = {} } of list.matchAll(MEMBER)) {
    if (prefix !== undefined) kind = kindOf(prefix);
    const found = names.find(kind, number, line);
    const [first] = found;
    const between = range && previous && first ? names.tasks.slice(previous.index, first.index) : [];
    for (const task of [...between, ...found]) tasks.add(task);
    hasUnknown ||= first === undefined;
    previous = first;
  }
  return { tasks: [...tasks], hasUnknown };
}

function kindOf(prefix: string): Kind {
  if (PHASE_PREFIX.test(prefix)) return "phase";
  return STORY_PREFIX.test(prefix) ? "story" : "task";
}
