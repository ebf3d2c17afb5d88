/**
 * Formats text for a terminal.
 *
 * Invariant: text from the network is escaped here before it is printed. Control characters could otherwise move the
 * cursor, retitle the window or inject input, and bidirectional overrides could disguise a line.
 */
import { stripVTControlCharacters } from "node:util";

/** C0 controls except tab and line feed, DEL, C1 controls, line separators, bidi controls and lone surrogates. */
const UNSAFE =
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028\u2029\u202a-\u202e\u2066-\u2069\ufeff\p{Cs}]/gu;
const UNSAFE_IN_LINE = new RegExp(`${UNSAFE.source}|[\\t\\n]`, "gu");

/** Escapes every control character, including tabs and line breaks. */
export function oneLine(text: string): string {
  return text.replace(UNSAFE_IN_LINE, escapeCharacter);
}

/** Escapes control characters but keeps line breaks. Indents later lines so that they cannot pass for CLI output. */
export function indented(text: string, spaces: number): string {
  return text.replace(UNSAFE, escapeCharacter).replaceAll("\n", `\n${" ".repeat(spaces)}`);
}

const SHORT_ESCAPES: ReadonlyMap<string, string> = new Map([
  ["\n", "\\n"],
  ["\t", "\\t"],
  ["\r", "\\r"],
]);

function escapeCharacter(character: string): string {
  return SHORT_ESCAPES.get(character) ?? `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
}

/** Colour codes have no width. */
const width = (cell: string): number => stripVTControlCharacters(cell).length;

/** Aligns rows in columns, two spaces apart. */
export function table(rows: readonly (readonly string[])[]): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [index, cell] of row.entries()) widths[index] = Math.max(widths[index] ?? 0, width(cell));
  }
  return rows.map((row) =>
    row
      .map((cell, index) => (index === row.length - 1 ? cell : cell + " ".repeat((widths[index] ?? 0) - width(cell))))
      .join("  ")
      .trimEnd(),
  );
}

/** Returns no lines if there are no rows. */
export function tableWithHeader(header: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return rows.length === 0 ? [] : table([header, ...rows]);
}

/** `1 key`, `2 keys`. */
export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** Returns a size such as "12 KiB" or "1.4 GiB". */
export function formatBytes(bytes: number): string {
  if (bytes >= 2 ** 30) return `${(bytes / 2 ** 30).toFixed(1)} GiB`;
  return bytes >= 2 ** 20 ? `${Math.round(bytes / 2 ** 20)} MiB` : `${Math.ceil(bytes / 2 ** 10)} KiB`;
}
