/** Parsers for JSON and duration options. */
import { durationMs } from "../../shared/core/contract/duration.ts";
import { readStdinText, readTextFile } from "../../shared/core/text-file.ts";
import { inexactNumberOffset } from "../../shared/core/contract/large-numbers.ts";
import { UsageError } from "./exit.ts";
import { parseDuration } from "../../shared/workflows/language/library/duration.ts";

const FROM_FILE = "@";
const FROM_INPUT = "-";

/**
 * Reads JSON given inline, from a file (`@FILE`) or from standard input (`-`). Errors never quote the content, which
 * may be confidential.
 */
export async function jsonArgument(option: string, value: string | undefined): Promise<unknown> {
  if (value === undefined) return undefined;
  if (value === FROM_INPUT) return parseUserJson(await readStdinText(), "standard input");
  if (!value.startsWith(FROM_FILE)) {
    return parseUserJson(value, option, `quote it: ${option} '{"key":"value"}', or use ${option} @FILE`);
  }
  const file = value.slice(FROM_FILE.length);
  return parseUserJson(readTextFile(file), file);
}

/** Parses JSON that a user wrote. Rejects a number that would be changed by reading it, such as a 64-bit id. */
export function parseUserJson(text: string, source: string, syntaxHint = "correct it and try again"): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    const offset = errorOffset(text);
    throw new UsageError(`${source} is not valid JSON at ${position(text, offset)}`, {
      next: commonMistake(text.slice(0, offset), text.slice(offset)) ?? syntaxHint,
    });
  }
  const index = inexactNumberOffset(text);
  if (index !== undefined) {
    throw new UsageError(`${source} has a number at ${position(text, index)} that is too large to send exactly`, {
      next: "write it as a string",
    });
  }
  return value;
}

/** V8 omits the position from some syntax errors, so find the longest prefix that could still begin valid JSON. */
function errorOffset(text: string): number {
  let [low, high] = [0, text.length];
  while (low < high) {
    const length = Math.ceil((low + high) / 2);
    if (isJsonPrefix(text.slice(0, length))) low = length;
    else high = length - 1;
  }
  return low;
}

function isJsonPrefix(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (thrown) {
    return new RegExp(`end of JSON input$|at position ${text.length}(?: \\(|$)`).test(String(thrown));
  }
}

function position(text: string, offset: number): string {
  const lines = text.slice(0, offset).split("\n");
  return `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
}

function commonMistake(before: string, after: string): string | undefined {
  if (before.trimEnd().endsWith(",") && /^[\]}]/.test(after)) return "remove the trailing comma";
  if (/^\/[/*]/.test(after)) return "remove the comment";
  return /^['‘’“”]/.test(after) ? 'use straight double quotes (")' : undefined;
}

/** Returns a parser that converts a duration such as `500ms`, `15s` or `2m` to milliseconds. */
export function durationOption(name: string): (value: string) => number {
  return (value) => {
    const ms = durationMs(value, { pattern: /^(\d{1,9})(ms|s|m)$/ });
    if (ms >= 1) return ms;
    throw new UsageError(`${name} takes a time such as 500ms, 15s or 2m, not ${JSON.stringify(value)}`);
  };
}

/** Like `durationOption`, but also accepts hours and days. */
export function lifetimeOption(name: string): (value: string) => number {
  return (value) => {
    const ms = parseDuration(value);
    if (ms >= 1000) return ms;
    throw new UsageError(`${name} takes a time such as 90s, 15m, 8h or 7d, not ${JSON.stringify(value)}`);
  };
}
