/** The output of a command that runs for the console. */
import { type Output, createOutput } from "../core/output/output.ts";

/** Collects what a command would print. As with `--json`, nothing asks a question on the terminal. */
export function collectInto(lines: string[]): Output {
  return {
    ...createOutput(true),
    item: (_item, ...text) => void lines.push(...text),
    notice: (_item, text) => void lines.push(text),
    note: (...text) => void lines.push(...text),
  };
}
