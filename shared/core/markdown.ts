/** Finds the blocks of a Markdown text, for code that must keep the text exactly as a person wrote it. */
import { fromMarkdown } from "mdast-util-from-markdown";

export type Block = {
  /** `code` is fenced code, and `heading` starts with `#`. `other` includes lists and quotations. */
  readonly kind: "code" | "html" | "heading" | "other";
  /** Counted from 0. */
  readonly firstLine: number;
  readonly lastLine: number;
};

/** The parser takes quadratic time for deeply nested blocks, and for some text with many `[`, `*` or `<`. */
const NESTED_BLOCKS = ["blockQuote", "list"];
const INLINE_MARKUP = [
  "attention",
  "autolink",
  "characterEscape",
  "characterReference",
  "codeText",
  "definition",
  "htmlText",
  "labelEnd",
  "labelStartImage",
  "labelStartLink",
];
/** Without lists, the parser would take an item's details for code, and an item above `---` for a heading. */
const CONFUSED_WITH_LISTS = ["codeIndented", "setextUnderline"];

const FLAT_BLOCKS_ONLY = { disable: { null: [...NESTED_BLOCKS, ...INLINE_MARKUP, ...CONFUSED_WITH_LISTS] } };

/** Returns the blocks in order. Blank lines between them belong to none. */
export function findBlocks(lines: readonly string[]): Block[] {
  const { children } = fromMarkdown(lines.join("\n"), { extensions: [FLAT_BLOCKS_ONLY] });
  return children.map(({ type, position }) => {
    if (position === undefined) throw new Error("the Markdown parser returned a block without a position");
    const kind = type === "code" || type === "html" || type === "heading" ? type : "other";
    return { kind, firstLine: position.start.line - 1, lastLine: position.end.line - 1 };
  });
}
