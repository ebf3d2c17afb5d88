/** Shortens and joins text for prompts and questions. */
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";

/** What is left of a line that was cut, such as "ror: expected 2\n". A longer rest is worth keeping. */
const PARTIAL_FIRST_LINE = /^.{0,100}\n/;

/** Keeps the start of a text, and marks the cut. */
export function startOf(text: string, length: number): string {
  return keepStart(text, length, "…");
}

/** Keeps the last lines of a text, and marks the cut. */
export function endOf(text: string, length: number): string {
  const end = keepEnd(text, length);
  return text.length <= length ? end : `[earlier text omitted]\n${end.replace(PARTIAL_FIRST_LINE, "")}`;
}

/** Keeps both ends of a command's output: its start has the error, and its end the summary. */
export function excerptOf(text: string, length: number): string {
  if (text.length <= length) return keepStart(text, length);
  const start = keepStart(text, length / 3);
  return `${start}\n[…]\n${keepEnd(text, length - start.length).replace(PARTIAL_FIRST_LINE, "")}`;
}

/** Returns the first line of a text, or as much of it as fits. */
export function firstLineOf(text: string, maxLength = Infinity): string {
  return keepStart(text.split("\n")[0] ?? "", maxLength);
}

/** Puts a text in a Markdown code block that the text cannot end. */
export function fenced(text: string): string {
  const longest = (text.match(/`+/g) ?? []).reduce((length, ticks) => Math.max(length, ticks.length), 2);
  const fence = "`".repeat(longest + 1);
  return `${fence}\n${text}\n${fence}`;
}

/** Joins the parts that are not empty, with a blank line between them. */
export function paragraphs(...parts: readonly string[]): string {
  return parts.filter((part) => part !== "").join("\n\n");
}
