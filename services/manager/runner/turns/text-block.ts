/**
 * Gives a model a workflow's text as ordinary lines. In a JSON string, a task or a test's output would be one long line full
 * of escapes.
 *
 * Invariants
 * 1. The text cannot end its block, because the markers contain its own digest.
 * 2. Nothing in the text makes the agent program attach a file or a skill, and no line of it looks like a message.
 */
import { createHash } from "node:crypto";
import { jsonLine } from "../../../../shared/mcp/format.ts";

/** Invisible characters other than line feeds and tabs, the start of a message's line, and what looks like an escape. */
const MISLEADING = /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\{(?="kind":)|\\(?=u[\da-fA-F]{4})/u;
const MARKER_LENGTH = 16;

const escape = (text: string): string =>
  text
    .split("")
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .join("");

/** Moves the field `text` of a JSON line into a block below it. `expands` is that of the program's preset. */
export function withTextBlock(line: string, expands = ""): string {
  const { text, ...fields } = JSON.parse(line) as { text?: string };
  if (text?.includes("\n") !== true) return line;
  const special = new RegExp(`${MISLEADING.source}|[@${expands}](?=\\S)`, "gu");
  const plain = text.replaceAll("\r\n", "\n");
  const safe = plain.replace(special, escape);
  const marker = createHash("sha256").update(safe).digest("hex").slice(0, MARKER_LENGTH);
  const aboutEscapes = safe === plain ? "" : " In it, \\uXXXX stands for one character, as in JSON.";
  return [
    jsonLine(fields),
    `Its text is everything between the two lines with ${marker}.${aboutEscapes}`,
    `----- BEGIN TEXT ${marker} -----`,
    safe,
    `----- END TEXT ${marker} -----`,
  ].join("\n");
}
