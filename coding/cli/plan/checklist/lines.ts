/** Splits a checklist into lines, leaves out its HTML comments, and marks its code. Neither can contain a task. */
import { type Block, findBlocks } from "../../../../shared/core/markdown.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { COMMENT_END, COMMENT_START, LINE_BREAK, fenceOf } from "./syntax.ts";

export type Line = {
  /** Counted from 1. */
  readonly number: number;
  readonly indent: number;
  /** Without the indentation and trailing spaces. */
  readonly text: string;
  /** True from the line after an opening fence through the closing fence. */
  readonly isCode: boolean;
};

/** Bounds the parser's time and memory. It is ten lines for each task of the longest list. */
const MAX_LINES = 20_000;
const TAB = "    ";
/** Includes the zero-width spaces that text copied from a web page can have. */
const LEADING_SPACE = /^[\s\u200b]+/;

/** How much deeper than its opening fence a fence must be indented to be part of the code. */
const CODE_INDENT = 4;

/** `name` is the file's name, for errors. With `nestsFences`, code can contain fences as long as its own. */
export function readLines(source: string, name: string, { nestsFences = false } = {}): Line[] {
  const written = source.split(LINE_BREAK);
  if (written.length > MAX_LINES) throw badRequest(`${name} has more than ${MAX_LINES} lines`, "split the plan");
  const texts = written.map((line) => line.replace(LEADING_SPACE, "").trimEnd());
  const outer = nestsFences ? withoutInnerFences(texts, written.map(indentOf)) : texts;

  const comments = new Set<number>();
  const code = new Set<number>();
  for (const { kind, firstLine, lastLine } of findCodeAndComments(outer, name)) {
    for (let index = firstLine; index <= lastLine; index += 1) {
      if (kind === "html") comments.add(index);
      else if (index > firstLine) code.add(index);
    }
  }
  return written.flatMap((line, index) =>
    comments.has(index)
      ? []
      : { number: index + 1, indent: indentOf(line), text: texts[index] ?? "", isCode: code.has(index) },
  );
}

function indentOf(line: string): number {
  const spaces = line.slice(0, line.length - line.trimStart().length);
  return spaces.replaceAll("\t", TAB).length;
}

/**
 * Agents often quote a Markdown file, with its code, between fences of the same length. Markdown would end the quotation
 * at the first inner closing fence. An inner block is recognised by the language of its opening fence.
 */
function withoutInnerFences(texts: readonly string[], indents: readonly number[]): string[] {
  let outer: { fence: string; indent: number } | undefined;
  let depth = 0;
  return texts.map((text, index) => {
    const fence = fenceOf(text);
    const indent = indents[index] ?? 0;
    if (fence === undefined) return text;
    if (outer === undefined) {
      outer = { fence, indent };
      return text;
    }
    if (!fence.startsWith(outer.fence) || indent >= outer.indent + CODE_INDENT) return "";
    depth += text === fence ? -1 : 1;
    if (depth >= 0) return "";
    outer = undefined;
    depth = 0;
    return text;
  });
}

/** Markdown lets a block run to the end of the file. Here that is refused, because it would hide the later tasks. */
function findCodeAndComments(texts: readonly string[], name: string): Block[] {
  // The added line is a block of its own, unless a block before it is still open.
  const blocks = findBlocks([...texts.map(delimitersOnly), "", "end"]).filter(
    ({ kind }) => kind === "code" || kind === "html",
  );
  const open = blocks.find(({ lastLine }) => lastLine >= texts.length);
  if (open === undefined) return blocks;
  const end = fenceOf(texts[open.firstLine] ?? "") ?? COMMENT_END;
  throw badRequest(`${name}:${open.firstLine + 1}: this block never ends`, `close it with ${end}`);
}

/**
 * Leaves only the text that can open or close code or a comment. Otherwise a tag such as `<details>` would start an HTML
 * block as a comment does, and half a megabyte of punctuation would take the parser seconds.
 */
function delimitersOnly(text: string): string {
  if (fenceOf(text) !== undefined || text.startsWith(COMMENT_START)) return text;
  return text.includes(COMMENT_END) ? COMMENT_END : "";
}
