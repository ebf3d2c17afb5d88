/** Reads one task's text, its check, and the dependencies that its title and its fields state. */
import { parseIds } from "../../../contract/plan.ts";
import { textOf } from "../checklist/items.ts";
import type { Line } from "../checklist/lines.ts";
import { fieldOf } from "../checklist/parse.ts";
import { fenceOf, readTaskLine, startsNewBlock, unescapeTitle } from "../checklist/syntax.ts";
import { isSection } from "./blocks.ts";
import { NUMBER } from "./labels.ts";
import { type Task, type TaskNames, isIdField } from "./names.ts";
import type { Outline } from "./outline.ts";
import { findReferences } from "./references.ts";
import type { Remarks } from "./remarks.ts";

export type File = { readonly outline: Outline; readonly names: TaskNames; readonly remarks: Remarks };

export type Content = {
  readonly text: string;
  readonly check: string;
  /** Each dependency, with the line that states it. */
  readonly dependencies: ReadonlyMap<Task, Line>;
  /** Ids that no task has. The workflow refuses them, because they are probably misspelt. */
  readonly unknownIds: readonly string[];
  /** True if it depends on something that is described only in words. */
  readonly hasVagueDependency: boolean;
};

/** The words that introduce dependencies. */
const WORDS =
  /after|depends(?:[\s_-]?on)?|dependenc(?:y|ies)|deps|blocked[\s_-]?by|requires|needs|prerequisites?|依[赖賴存]|의존성?/;
/** `(depends on T001, T002)`, `(after task 1)` or `[blocked by: 3]`, which may contain one level of parentheses. */
const IN_TITLE = new RegExp(
  `\\s?[([（](?<word>${WORDS.source})(?<colon>\\s?[:：])?(?![a-z])(?<value>(?:[^()[\\]（）]|\\([^()]{0,100}\\)){0,2000})[)\\]）]`,
  "gi",
);
/** `after: 1`, `- **Depends on:** Task 1` or `_Depends: 1.2_`. */
const IN_FIELD = new RegExp(
  `^(?:[-*+]\\s+)?[*_]{0,2}(?<word>${WORDS.source})[*_]{0,2}\\s*(?<colon>[:：])[*_]{0,2}(?<value>.*)$`,
  "i",
);
/** After these words, anything but a task is a mistake. After the others it can be a library or a tool. */
const ONLY_FOR_TASKS = /^(?:after|depends|blocked)/i;
/** `None`, `N/A` or `none (first task)`. */
const NOTHING = /^\W*(?:none|nothing|n\/a|no\s|无|無|なし|없음|$)/i;
/** `(the store)` in `depends on 1 (the store)`. */
const EXPLANATION = /\([^()]*\)/g;
const SEPARATOR = /[,;&、，]|\sand\s/;
/** The `task` of `task 1`. */
const FILLER = /^(?:task|step|item)s?$/i;
/** `3`, `1.2` or `1-3`. */
const BARE_NUMBERS = new RegExp(`^${NUMBER.source}(?:[-–]${NUMBER.source})?$`);
/** Emphasis around a value, and its full stop. */
const TRIMMING = /^[\s*_]{1,9}|[\s*_.]{1,9}$/g;

type Phrase = { readonly word: string; readonly hasColon: boolean; readonly value: string; readonly line: Line };
/** `rest` is what names no task. `hasUnknown` means that some of it looks like a task's number. */
type Resolved = { readonly tasks: Task[]; readonly rest: string[]; hasUnknown: boolean };

function phraseOf(groups: Record<string, string | undefined> | undefined, line: Line): Phrase {
  const { word = "", colon, value = "" } = groups ?? {};
  return { word, hasColon: colon !== undefined, value: value.replace(TRIMMING, ""), line };
}

export function readContent(task: Task, file: File): Content {
  const reader = new DependencyReader(task, file);
  const isSequence = file.outline.order === "sequence";
  const written = (isSequence && task.label?.title) || task.title;
  const title = unescapeTitle(written) === written ? reader.readTitle(written, task.line) : unescapeTitle(written);

  const details: Line[] = [];
  const checks: string[] = [];
  for (const [index, line] of task.body.entries()) {
    const field = fieldOf(line);
    // An empty `after:` says nothing, unless it introduces a list.
    if (field?.name === "after" && field.value === "" && !startsList(task.body, index + 1)) continue;
    if (field?.name === "check" && !isSection(task)) checks.push(field.value);
    else if (field?.name === "id" && isIdField(task, line, file.outline)) continue;
    else if (!reader.readLine(line)) details.push(line);
  }
  const { dependencies, unknownIds, hasVagueDependency } = reader;
  const text = textOf(task, title || task.title, details);
  return { text, check: checks.join("\n"), dependencies, unknownIds, hasVagueDependency };
}

function startsList(lines: readonly Line[], index: number): boolean {
  const next = lines[index]?.text === "" ? lines[index + 1] : lines[index];
  return (
    next !== undefined && fieldOf(next) === undefined && (startsNewBlock(next.text) || fenceOf(next.text) !== undefined)
  );
}

class DependencyReader {
  readonly dependencies = new Map<Task, Line>();
  readonly unknownIds: string[] = [];
  hasVagueDependency = false;
  readonly #task: Task;
  readonly #file: File;

  constructor(task: Task, file: File) {
    this.#task = task;
    this.#file = file;
  }

  /** Returns the title without the phrases that only list tasks. */
  readTitle(title: string, line: Line): string {
    const rest = title.replaceAll(IN_TITLE, (phrase: string, word: string, colon: string | undefined, value: string) =>
      this.#read(phraseOf({ word, colon, value }, line)) ? "" : phrase,
    );
    // The full stop of `Add the API (after 1).` ends the phrase.
    return (title.endsWith(").") && !rest.endsWith(").") ? rest.slice(0, -1) : rest).trim();
  }

  /** Returns true if the line only lists tasks, and so is not part of the task's text. */
  readLine(line: Line): boolean {
    if (line.isCode) return false;
    const subtask = readTaskLine(line.text);
    // A step's `(after step 1)` is about the steps, which one coder does in their order.
    if (subtask !== undefined && !isSection(this.#task)) this.readTitle(subtask.title, line);
    const field = IN_FIELD.exec(line.text);
    return field !== null && this.#read(phraseOf(field.groups, line));
  }

  /** Returns true if the phrase says nothing but which tasks come first. */
  #read(phrase: Phrase): boolean {
    const { word, hasColon, value, line } = phrase;
    const { outline, remarks } = this.#file;
    if (value !== "" && parseIds(value).length === 0) return true;
    const { tasks, rest, hasUnknown } = this.#resolve(phrase);
    for (const task of tasks) this.#add(task, line);
    if (this.#task.isTicked || (tasks.length > 0 && rest.length === 0 && !hasUnknown)) return true;
    if (value !== "" && NOTHING.test(value) && tasks.length === 0 && !hasUnknown) return false;

    const isSequence = outline.order === "sequence";
    // `(after lunch)` is ordinary text.
    const isOnlyForTasks = ONLY_FOR_TASKS.test(word) && (hasColon || word.toLowerCase() !== "after");
    const isListOfIds = rest.length > 0 && rest.every((part) => !part.includes(" "));
    if (!isSequence && isOnlyForTasks && isListOfIds) {
      this.unknownIds.push(...rest.flatMap(parseIds));
      return true;
    }
    if (hasUnknown) remarks.doubt(line, "this names a task that is not in the file");
    else if (isSequence) this.hasVagueDependency ||= tasks.length === 0;
    else if (isOnlyForTasks || value === "") remarks.doubt(line, "this dependency was not understood");
    else if (hasColon) remarks.note(line, "what is not a task's id here is read as text");
    return false;
  }

  #add(dependency: Task, line: Line): void {
    const isSubtaskOfItself = dependency === this.#task && (line !== dependency.line || dependency.body.length > 0);
    // A range or a phase can include the task itself.
    if (isSubtaskOfItself || (dependency === this.#task && this.#file.outline.order !== "none")) return;
    this.dependencies.set(dependency, line);
    if (dependency.hasUnclearNumber && !this.#task.isTicked)
      this.#file.remarks.doubt(line, `${dependency.id} is taken to be the box in line ${dependency.line.number}`);
  }

  #resolve({ value, line }: Phrase): Resolved {
    const { names } = this.#file;
    const resolved: Resolved = { tasks: [], rest: [], hasUnknown: false };
    const parts = value.replace(EXPLANATION, " ").split(SEPARATOR);
    for (const part of parts.map((each) => each.trim()).filter(Boolean)) {
      const words = parseIds(part).filter((word) => !FILLER.test(word));
      const byId = words.map((word) => names.find("task", word, line.number));
      if (byId.every((tasks) => tasks.length > 0)) {
        resolved.tasks.push(...byId.flat());
        continue;
      }
      const text = words.length === 1 && BARE_NUMBERS.test(words[0] ?? "") ? `#${words[0]}` : part;
      const references = findReferences(text, line.number, names);
      const hasUnknown = references.some((reference) => reference.hasUnknown);
      const isOnlyNames = references.some(({ start, end }) => end - start === text.length);
      resolved.tasks.push(...references.flatMap(({ tasks }) => tasks));
      resolved.hasUnknown ||= hasUnknown;
      if (hasUnknown || !isOnlyNames) resolved.rest.push(part);
    }
    // `Foundation (T001-T004)` explains a word with its tasks.
    if (resolved.rest.length > 0)
      resolved.tasks.push(...findReferences(value, line.number, names).flatMap(({ tasks }) => tasks));
    return resolved;
  }
}
