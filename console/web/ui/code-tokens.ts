/** Splits code into coloured tokens. The grammars are large, so only `code.tsx` loads this module, on demand. */
import { common, createLowlight } from "lowlight";

/** `kind` is a CSS class. */
export type Token = { readonly text: string; readonly kind?: string | undefined };
type Node = ReturnType<typeof lowlight.highlight>["children"][number];

/** Some grammars take quadratic time, so text beyond these limits is not coloured. */
const MAX_LENGTH = 50_000;
const MAX_LINE_LENGTH = 1000;

const lowlight = createLowlight(common);

function flatten(node: Node, kind?: string): Token[] {
  if (node.type === "text") return [{ text: node.value, kind }];
  if (node.type !== "element") return [];
  const own = String(node.properties["className"]).split(",")[0];
  return node.children.flatMap((child) => flatten(child, own));
}

/** Returns the tokens of each line, or undefined for an unknown language or a long text. They spell exactly `text`. */
export function tokenise(text: string, language: string): Token[][] | undefined {
  const isTooLong = text.length > MAX_LENGTH || text.split("\n").some(({ length }) => length > MAX_LINE_LENGTH);
  if (isTooLong || !lowlight.registered(language)) return undefined;
  const tokens = lowlight.highlight(language, text).children.flatMap((node) => flatten(node));
  if (tokens.map((token) => token.text).join("") !== text) return undefined;
  const lines: Token[][] = [[]];
  for (const { text: all, kind } of tokens) {
    for (const [index, part] of all.split("\n").entries()) {
      if (index > 0) lines.push([]);
      if (part !== "") lines.at(-1)?.push({ text: part, kind });
    }
  }
  return lines;
}
