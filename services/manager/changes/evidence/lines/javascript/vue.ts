/** Splits a Vue component into its scripts and the lines of its template that have code. */
import sax from "sax";

export type Component = {
  /** Each `source` has the script at the same lines and columns as the component. `path` has its language's extension. */
  readonly scripts: readonly { readonly path: string; readonly source: string }[];
  readonly templateLines: readonly number[];
};

type Range = { readonly start: number; readonly end: number };
/** The range is that of the element's content. */
type Block = Range & { readonly name: string; readonly language: string | undefined };
type Markup = { readonly blocks: Block[]; readonly openingTags: Range[]; readonly comments: Range[] };

const ROOT_TAG = "<whole-component>";
const INTERPOLATION = /\{\{[^]*?(?:\}\}|$)/g;
/** Such as ` class="title"` or ` @click="save"`. */
const ATTRIBUTE = /\s(?<name>[^\s=/>]+)(?:\s*=\s*(?:"[^"]*"|'[^']*'))?/g;
const DIRECTIVE_NAME = /^(?:v-|[:@#.])/;

const blank = (text: string): string => text.replaceAll(/[^\n]/g, " ");

/** Returns nothing if a block does not end. */
export function splitComponent(source: string): Component | undefined {
  const markup = readMarkup(source);
  if (markup === undefined) return undefined;
  const scripts = markup.blocks
    .filter(({ name }) => name === "script")
    .map(({ start, end, language = "js" }) => ({
      path: `script.${language}`,
      source: blank(source.slice(0, start)) + source.slice(start, end),
    }));
  const template = markup.blocks.find(({ name }) => name === "template");
  return { scripts, templateLines: template === undefined ? [] : linesWithCode(source, template, markup) };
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
  parser.oncomment = () => void markup.comments.push(currentTag());
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- sax has only such properties.
  parser.onerror = () => void parser.resume();
  parser.write(source);
  return depth === 0 ? markup : undefined;
}

/** The name of an element, a directive and an interpolation are code. Plain text and attributes are not. */
function linesWithCode(source: string, template: Block, { openingTags, comments }: Markup): number[] {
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

  const lines = code.join("").split("\n");
  return lines.flatMap((text, index) => (/\w/.test(text) ? index + 1 : []));
}
