/**
 * Parses an agent's text into Markdown nodes that a forge only displays.
 *
 * Agents write Markdown, but often leave code unmarked. So only code, lists, tables, headings, `**bold**` and bare
 * addresses are markup. Anything else, such as `pkg/__init__.py`, `handlers[0](event)` or `<img>`, is text.
 */
import type { BlockContent, Code, Link, Nodes, Paragraph, PhrasingContent, Strong } from "mdast";
import { fromMarkdown } from "mdast-util-from-markdown";
import { gfmFromMarkdown } from "mdast-util-gfm";
import { gfm } from "micromark-extension-gfm";

const NOT_MARKUP = [
  "characterEscape",
  "characterReference",
  "definition",
  "gfmFootnoteCall",
  "gfmFootnoteDefinition",
  "gfmPotentialFootnoteCall",
  "htmlFlow",
  "htmlText",
  "labelEnd",
  "labelStartImage",
  "labelStartLink",
  "setextUnderline",
  "strikethrough",
  "hardBreakEscape",
];

/** The parser takes quadratic time for many `*` and `_`, and its tree must not be deeper than the stack. */
const MAX_EMPHASIS_MARKS = 500;
/** A line that opens 20 quotations or lists, such as `> - > - …`. */
const DEEP_NESTING = /^(?:[ \t]*(?:>|[-+*][ \t]|\d{1,9}[.)][ \t])){20}/m;

/** `@ada` or `@acme/team`. It is no mention in `ada@example.com`, but it is one directly after such an address. */
const MENTION = /@(?:(?<![a-z0-9]@)|(?<=@[\w.-]{1,255}@))[\w-]+(?:[./][\w-]+)*/;
/** A word with `[[`, which starts a link or an image on Gitea. */
const SHORT_LINK = /\S{0,100}\[\[\S*/;
/** What a forge acts on even if it is escaped, unless it is code. */
const ACTIVE_TEXT = new RegExp(`(${MENTION.source}|${SHORT_LINK.source})`, "i");
const WEB_ADDRESS = /^https?:\/\/[^\s<>`|\\]+$/;
/** Such as `ts` or `c++`. */
const LANGUAGE = /^[\w+#-]{1,30}$/;
/** A forge draws or applies the blocks of these languages, instead of showing their text. */
const ACTIVE_LANGUAGES = ["geojson", "math", "mermaid", "stl", "suggestion", "topojson"];
/** A line, other than the first, that is indented. */
const INDENTED_LINE = /\n(?: {2}|\t)/;

export function parseUntrusted(text: string): BlockContent[] {
  if (DEEP_NESTING.test(text)) return [{ type: "code", value: text }];
  const hasManyMarks = (text.match(/[*_]/g) ?? []).length > MAX_EMPHASIS_MARKS;
  const disabled = hasManyMarks ? [...NOT_MARKUP, "attention"] : NOT_MARKUP;
  const tree = fromMarkdown(text, {
    extensions: [gfm(), { disable: { null: disabled } }],
    mdastExtensions: [gfmFromMarkdown()],
  });
  for (const [index, node] of tree.children.entries()) {
    if (node.type === "paragraph" && isUnmarkedCode(node, text))
      tree.children[index] = { type: "code", value: sourceOf(node, text) };
  }
  restrict(tree, text);
  return tree.children as BlockContent[];
}

/** Returns nodes that show a text as it is. */
export function plainText(text: string): PhrasingContent[] {
  // With a group in the pattern, every second part is a match.
  const parts = text.split(ACTIVE_TEXT).flatMap((value, index): PhrasingContent[] => {
    return value === "" ? [] : [{ type: index % 2 === 0 ? "text" : "inlineCode", value }];
  });
  return joinNeighbours(parts);
}

const sourceOf = ({ position }: Nodes, source: string): string =>
  source.slice(position?.start.offset ?? 0, position?.end.offset ?? 0);

/** A paragraph would lose the indentation of its lines. */
const isUnmarkedCode = (paragraph: Paragraph, source: string): boolean =>
  paragraph.position?.start.column === 1 && INDENTED_LINE.test(sourceOf(paragraph, source));

function restrict(node: Nodes, source: string): void {
  if (node.type === "code") restrictLanguage(node);
  else if (node.type === "paragraph" || node.type === "heading" || node.type === "tableCell")
    node.children = restrictInline(node.children, source);
  else if ("children" in node) for (const child of node.children) restrict(child, source);
}

function restrictLanguage(code: Code): void {
  const language = code.lang ?? "";
  code.lang = LANGUAGE.test(language) && !ACTIVE_LANGUAGES.includes(language.toLowerCase()) ? language : null;
  code.meta = null;
}

function restrictInline(nodes: readonly PhrasingContent[], source: string): PhrasingContent[] {
  const unwrapped = joinNeighbours(nodes.flatMap((node) => unwrap(node, source)));
  return joinNeighbours(unwrapped.flatMap((node) => (node.type === "text" ? plainText(node.value) : node)));
}

/** Turns the markup that is not allowed back into the characters that it was written with. */
function unwrap(node: PhrasingContent, source: string): PhrasingContent[] {
  switch (node.type) {
    case "text":
    case "break":
      return [node];
    case "inlineCode":
      // A forge shows the line break as a space, but could take the next line for the start of another block.
      return [{ type: "inlineCode", value: node.value.replaceAll("\n", " ") }];
    case "link":
      return [restrictLink(node, source)];
    case "strong":
    case "emphasis": {
      if (node.type === "strong" && isMeantAsBold(node, source))
        return [{ type: "strong", children: restrictInline(node.children, source) }];
      const mark = { type: "text", value: sourceOf(node, source).slice(0, node.type === "strong" ? 2 : 1) } as const;
      return [mark, ...node.children.flatMap((child) => unwrap(child, source)), mark];
    }
    default:
      return [{ type: "text", value: sourceOf(node, source) }];
  }
}

/** True for `**Note:** text`, and false for `__init__` and `a**b**c`. */
function isMeantAsBold(node: Strong, source: string): boolean {
  const { start, end } = node.position ?? {};
  const [before, after] = [source.charAt((start?.offset ?? 0) - 1), source.charAt(end?.offset ?? 0)];
  return sourceOf(node, source).startsWith("**") && /^[\s(]?$/.test(before) && /^[\s).,:;!?]?$/.test(after);
}

/** Only a link that shows its own address stays one. */
function restrictLink(link: Link, source: string): PhrasingContent {
  const shown = link.children.map((child) => ("value" in child ? child.value : "")).join("");
  if (WEB_ADDRESS.test(shown)) return { type: "link", url: shown, children: [{ type: "text", value: shown }] };
  return { type: "text", value: sourceOf(link, source) || shown };
}

/** Two spans of code without text between them would be read as one, with other limits. */
function joinNeighbours(nodes: readonly PhrasingContent[]): PhrasingContent[] {
  const joined: PhrasingContent[] = [];
  for (const node of nodes) {
    const last = joined.at(-1);
    if (last?.type === node.type && "value" in last && "value" in node)
      joined[joined.length - 1] = { ...last, value: last.value + node.value };
    else joined.push(node);
  }
  return joined;
}
