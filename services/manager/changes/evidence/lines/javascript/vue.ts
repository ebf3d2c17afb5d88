/** Splits a Vue component into its scripts and the lines of its template that have code. */
import sax from "sax";
import type { LineRange } from "../../../../../../shared/changes/contract/evidence.ts";

export type Component = {
  /** Each `source` has the script at the same lines and columns as the component. `path` has its language's extension. */
  readonly scripts: readonly { readonly path: string; readonly source: string }[];
  readonly templateLines: readonly number[];
  /** The template's directives and interpolations that have more than one line. */
  readonly multilineExpressions: readonly LineRange[];
};

type Range = { readonly start: number; readonly end: number };
/** The range is that of the element's content. */
type Block = Range & { readonly name: string; readonly language: string | undefined };
type Markup = { readonly blocks: Block[]; readonly openingTags: Range[]; readonly comments: Range[] };

/** Vue allows one `<script>` and one `<script setup>`. Each takes as much time and memory here as the whole file. */
const MAX_SCRIPTS = 2;
const ROOT_TAG = "<whole-component>";
const INTERPOLATION = /\{\{[^]*?(?:\}\}|$)/g;
/** Such as ` class="title"` or ` @click="save"`. */
const ATTRIBUTE = /\s(?<name>[^\s=/>]+)(?:\s*=\s*(?:"[^"]*"|'[^']*'))?/g;
const DIRECTIVE_NAME = /^(?:v-|[:@#.])/;
/** An expression is an interpolation, or a directive's value in quotes. */
const EXPRESSION_OR_LINE_BREAK = new RegExp(`${INTERPOLATION.source}|"[^"]*"|'[^']*'|\n`, "g");

const blank = (text: string): string => text.replaceAll(/[^\n]/g, " ");

/** Returns nothing if a block does not end, or if there are too many scripts. */
export function splitComponent(source: string): Component | undefined {
  const markup = readMarkup(source);
  if (markup === undefined) return undefined;
  const scriptBlocks = markup.blocks.filter(({ name }) => name === "script");
  if (scriptBlocks.length > MAX_SCRIPTS) return undefined;
  const scripts = scriptBlocks.map(({ start, end, language = "js" }) => ({
    path: `script.${language}`,
    source: blank(source.slice(0, start)) + source.slice(start, end),
  }));
  const template = markup.blocks.find(({ name }) => name === "template");
  if (template === undefined) return { scripts, templateLines: [], multilineExpressions: [] };
  const code = templateCode(source, template, markup);
  return { scripts, templateLines: linesWithWords(code), multilineExpressions: findMultilineExpressions(code) };
}

function readMarkup(source: string): Markup | undefined {
  const markup: Markup = { blocks: [], openingTags: [], comments: [] };
  const parser = sax.parser(false, { lowercase: true, position: true });
  // The parser stops after the first element, unless another is around it.
  parser.write(ROOT_TAG);
  const position = (): number => parser.position - ROOT_TAG.length;
  const currentTag = (): Range => ({ start: parser.startTagPosition - 1 - ROOT_TAG.length, end: position() });
  let depth = 0;
  let open: Omit<Block, "end"> | undefined;
  parser.onopentag = ({ name, attributes }) => {
    const language = (attributes as Readonly<Record<string, string | undefined>>)["lang"];
    if (depth === 0) open = { name, language, start: position() };
    else markup.openingTags.push(currentTag());
    depth += 1;
  };
  parser.onclosetag = () => {
    depth -= 1;
    if (depth > 0 || open === undefined) return;
    const end = Math.max(open.start, source.lastIndexOf("</", position() - 1));
    markup.blocks.push({ ...open, end });
  };
  parser.oncomment = () => {
    const comment = currentTag();
    // The parser reports a comment again at each `--` in it. Keeping every report would take quadratic time later.
    if (markup.comments.at(-1)?.start === comment.start) markup.comments.pop();
    markup.comments.push(comment);
  };
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- sax has only such properties.
  parser.onerror = () => void parser.resume();
  parser.write(source);
  return depth === 0 ? markup : undefined;
}

/** Replaces everything with spaces, except the names of elements, directives and interpolations. */
function templateCode(source: string, template: Block, { openingTags, comments }: Markup): string {
  const code = blank(source).split("");
  const write = (start: number, text: string): void => {
    for (let index = 0; index < text.length; index += 1) code[start + index] = text.charAt(index);
  };
  const content = source.slice(template.start, template.end);
  const withoutPlainAttributes = (tag: string): string =>
    tag.replaceAll(ATTRIBUTE, (attribute, name: string) => (DIRECTIVE_NAME.test(name) ? attribute : blank(attribute)));

  if (template.language !== undefined && template.language !== "html") write(template.start, content);
  for (const { start, end } of openingTags)
    if (start >= template.start && end <= template.end) write(start, withoutPlainAttributes(source.slice(start, end)));
  for (const match of content.matchAll(INTERPOLATION)) write(template.start + match.index, match[0]);
  for (const { start, end } of comments) write(start, blank(source.slice(start, end)));
  return code.join("");
}

function linesWithWords(code: string): number[] {
  return code.split("\n").flatMap((text, index) => (/\w/.test(text) ? index + 1 : []));
}

function findMultilineExpressions(code: string): LineRange[] {
  const ranges: LineRange[] = [];
  let line = 1;
  for (const [text] of code.matchAll(EXPRESSION_OR_LINE_BREAK)) {
    const first = line;
    line += text.split("\n").length - 1;
    if (text !== "\n" && line > first) ranges.push({ first, last: line });
  }
  return ranges;
}
