/**
 * What one line of a checklist can be. Each function takes a line without its indentation.
 *
 * People paste checklists from chats and word processors, so these rules accept more than Markdown's task lists do. A
 * strict parser would take `• [ ] A` or `-[] A` for ordinary text, and the task would silently be missing.
 */
import { parseIds } from "../../../contract/plan.ts";

export const LINE_BREAK = /\r\n?|[\n\u2028\u2029]/;
export const COMMENT_START = "<!--";
export const COMMENT_END = "-->";
export const HOW_TO_WRITE_A_TASK = 'write each task as "- [ ] TEXT"';

/** `-`, `•`, `3.` or `3)`. */
const BULLET = /[-*+•–—]|\d+[.)]/;
/**
 * `[ ]`, `[]`, `[x]` or `[-]`, but not the reference `[1]`, the link `[x](url)`, the definition `[x]: url`, or the `[P]`
 * with which spec-kit marks a parallel task.
 */
const CHECKBOX = /\[\s{0,4}(?<mark>[^\s\]\dP]?)\ufe0f?\s{0,4}\](?![(:])/;
/** `- [ ] Add the API`, with or without the bullet. */
const TASK = new RegExp(`^(?<bullet>${BULLET.source})?\\s*${CHECKBOX.source}\\s*(?<title>.*)$`, "u");

/** `mark` is the character in the box, or empty. `listNumber` is the 3 of `3. [ ] Add the API`. */
export type TaskLine = { readonly mark: string; readonly title: string; readonly listNumber: number | undefined };

export function readTaskLine(text: string): TaskLine | undefined {
  const groups = TASK.exec(text)?.groups;
  if (groups === undefined) return undefined;
  const number = Number.parseInt(groups["bullet"] ?? "");
  const listNumber = Number.isNaN(number) ? undefined : number;
  return { mark: groups["mark"] ?? "", title: groups["title"] ?? "", listNumber };
}

const TICKS = new Set(["x", "X", "✓", "✔", "✅"]);

export const isTick = (mark: string): boolean => TICKS.has(mark);

/** `id`, `check`, and the spellings of `after`, such as `depends on` and `blocked_by`. */
const FIELD_NAME = /id|check|after|depends[\s_-]?on|dependencies|blocked[\s_-]?by/;
/** `id: api`, `- after: 1, 2`, `**Check:** It starts` or `**Check**: It starts`. */
const FIELD = new RegExp(
  `^(?:[-*+]\\s+)?\\*{0,2}(?<name>${FIELD_NAME.source})\\*{0,2}\\s*:(?:\\*\\*)?\\s*(?<value>.*)$`,
  "i",
);

export type Field = { readonly name: "id" | "check" | "after"; readonly value: string };

export function readField(text: string): Field | undefined {
  const groups = FIELD.exec(text)?.groups;
  if (groups === undefined) return undefined;
  const name = groups["name"]?.toLowerCase();
  return { name: name === "id" || name === "check" ? name : "after", value: groups["value"] ?? "" };
}

/** `after:`, `depends on` or `blocked by`. A bare `after` needs a number, so that `(after lunch)` stays text. */
const DEPENDENCY_WORDS = /after\s*:|after(?=\s+(?:tasks?\s+)?#?\d+(?:[,)]|\sand\s))|(?:depends\son|blocked\sby):?/;
/** `(after: api, docs)`, `(after task 1)` or `(depends on #3).`, at the end of a title. */
const TITLE_DEPENDENCIES = new RegExp(
  `\\((?:${DEPENDENCY_WORDS.source})(?:\\s+tasks?(?=\\s))?(?<ids>[^()]*)\\)\\.?$`,
  "i",
);
/** A title that ends with `)\` or `).\`. */
const ESCAPED_TITLE = /\)\.?\\$/;

/** Separates the dependencies at the end of a title, and undoes `escapeTitle`. */
export function readTitle(written: string): { readonly title: string; readonly after: string[] } {
  const match = TITLE_DEPENDENCIES.exec(written);
  const rest = match === null ? written : written.slice(0, match.index);
  return { title: unescapeTitle(rest).trim(), after: parseIds(match?.groups?.["ids"] ?? "") };
}

/** A final `\` keeps the end of a title from being read as dependencies. */
export const escapeTitle = (title: string): string => (TITLE_DEPENDENCIES.test(title) ? `${title}\\` : title);

export const unescapeTitle = (title: string): string => (ESCAPED_TITLE.test(title) ? title.slice(0, -1) : title);

/** `# Notes`, `- An item`, `1. An item` or `---`. */
const NEW_BLOCK = /^(?:#|[-*+]\s|\d+[.)]\s|---)/;

/** Whether the line cannot be the rest of a wrapped sentence. */
export const startsNewBlock = (text: string): boolean => NEW_BLOCK.test(text);

/** The ` ``` ` of ` ```js `, or `~~~`. Backticks that are closed on the same line are inline code. */
const FENCE = /^(?:`{3,}(?=[^`]*$)|~{3,})/;

export const fenceOf = (text: string): string | undefined => FENCE.exec(text)?.[0];

/** Whether a line of details needs a `\` before it to be read as plain text. */
export function needsEscape(text: string): boolean {
  return FIELD.test(text) || FENCE.test(text) || text.startsWith(COMMENT_START) || text.startsWith("\\");
}
