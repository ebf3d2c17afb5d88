/** Inputs of a given size. */
import { hash } from "node:crypto";

export const KIB = 1024;
/** Leaves room for the few bytes that go with a value, such as its quotation marks. */
export const justUnder = (bytes: number): string => "x".repeat(bytes - 64);
/** For a limit that includes the request's envelope. */
export const withinEnvelope = (bytes: number): string => justUnder(bytes - KIB);
export const listOf = <T>(length: number, entry: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => entry(index));

/** Has quotation marks and short lines, which grow when they are stored, and compresses about as well as real code. */
export function doJsOf(bytes: number): string {
  let text = 'import { doTask } from "cotal/workflows/do";\nawait doTask({});\n';
  for (let line = 0; text.length < bytes - 100; line += 1)
    text += `const rule${line} = "Follow the rule ${hash("sha256", String(line)).slice(0, 12)}.";\n`;
  return text;
}
