/** Turns what a person typed into a run's input. */
import { inexactNumberOffset } from "../../../shared/core/contract/large-numbers.ts";

export const INPUT_FORMATS = { auto: "Automatic", text: "Text", task: "Task", json: "JSON" };
export type InputFormat = keyof typeof INPUT_FORMATS;

/** Matches `cotal.input.task` and `const { task } = cotal.input`, with or without types. */
const READS_TASK = /\binput\b(?: as [^;\n]*?\))?[?!]?\.task\b|\{[^{}]*\btask\b[^{}]*\}[^=;\n]*=\s*\(?\w+\.input\b/;

/**
 * `task` gives `{ task: text }`. `auto` reads JSON as JSON, and other text as a task if the program reads one. Text that
 * starts like a JSON object or array must be valid, so that a typing error does not start a run with the wrong input.
 */
export function parseInput(text: string, format: InputFormat, source: string): unknown {
  if (text.trim() === "") return undefined;
  if (format === "text") return text;
  if (format === "task") return { task: text };
  const mustBeJson = format === "json" || /^\s*(?:\{|\[\s*(?:["'[\]{\d-]|true|false|null))/.test(text);
  if (!mustBeJson && READS_TASK.test(source)) return { task: text };
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (thrown) {
    if (!mustBeJson) return text;
    const next = "correct it, or choose to read it as text";
    throw Object.assign(new Error(`the input is not valid JSON: ${(thrown as Error).message}`), { next });
  }
  if (!mustBeJson && inexactNumberOffset(text) !== undefined) return text;
  assertExactNumbers(text);
  return value;
}

/** Throws if valid JSON has a number that would be rounded, such as a 64-bit id. */
function assertExactNumbers(json: string): void {
  const offset = inexactNumberOffset(json);
  if (offset === undefined) return;
  const number = /^[-+.\deE]+/.exec(json.slice(offset))?.[0];
  throw Object.assign(new Error(`the number ${number} is too large for JSON`), { next: "put it in quotes" });
}

/** Returns text that `parseInput` reads as this input again. */
export function formatInput(input: unknown): { text: string; format: InputFormat } {
  if (input === null || input === undefined) return { text: "", format: "auto" };
  // A text field changes carriage returns, and blank text means no input.
  const isPlain = typeof input === "string" && input.trim() !== "" && !input.includes("\r");
  return isPlain ? { text: input, format: "text" } : { text: JSON.stringify(input, undefined, 2), format: "json" };
}
