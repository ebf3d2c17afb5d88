/** Colours a unified diff, or an agent's request with its command and changes. */
import { diffLines } from "../../../shared/core/contract/diff-lines.ts";
import type { Output } from "./output.ts";
import { indented } from "./text.ts";

const STYLES = { added: "green", removed: "red", hunk: "cyan", file: "bold", command: "yellow" } as const;

/** Escapes control characters, so pass the text as it came, and do not escape the result. */
export function colourDiff(out: Pick<Output, "style">, text: string): string {
  return diffLines(indented(text, 0))
    .map((line) => (line.kind === "plain" ? line.text : out.style(STYLES[line.kind], line.text)))
    .join("\n");
}
