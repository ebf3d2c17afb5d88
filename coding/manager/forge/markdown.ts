/**
 * Writes agents' text as Markdown for a comment or a pull request.
 *
 * Invariant: text is redacted and shortened before it is serialized. An escape would hide a secret from the redactor, and
 * a later cut could end a code block and make its contents markup.
 */
import type { RootContent } from "mdast";
import { gfmToMarkdown } from "mdast-util-gfm";
import { type Unsafe, toMarkdown } from "mdast-util-to-markdown";
import type { Quote } from "../../contract/forge.ts";
import { withoutClosing } from "../../contract/forge-text.ts";
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import { createRedactor } from "../../../services/manager/runner/secrets/redact.ts";
import { parseUntrusted, plainText } from "./untrusted-markdown.ts";

/** The limit of a part of a pull request's description. GitHub allows 65,536 characters in all. */
const MAX_PART = 12_000;
/** The limit of a comment's quotations, which follow a body of up to 32,768 characters. */
const MAX_QUOTES = 32_000;

/** Forges also have formulas, and Gitea has attributes and lists of definitions. */
const FORGE_MARKUP: Unsafe[] = [
  { character: "$", inConstruct: "phrasing", notInConstruct: "autolink" },
  { character: "|", inConstruct: "phrasing" },
  { character: "{", inConstruct: "headingAtx", notInConstruct: "autolink" },
  { character: ":", atBreak: true },
];
/** The start of one of Cotal's markers, such as `<!-- cotal:review -->`. */
const MARKER_START = /<(?=!-- \/?cotal:)/g;
const ZERO_WIDTH_SPACE = "\u200B";

export function shorten(text: string, max: number): string {
  if (text.length <= max) return text;
  return `${keepStart(text, max / 2)}\n[${text.length - max} characters omitted]\n${keepEnd(text, max / 2)}`;
}

export const redacted = (text: string): string => createRedactor([]).redactWords(text);

/** Markers are found by their text, so they must not appear even in code, where nothing can be escaped. */
export const withoutMarkers = (markdown: string): string => markdown.replaceAll(MARKER_START, `<${ZERO_WIDTH_SPACE}`);

/** `build` gets the length to which it must shorten each text. Escapes can make a text several times as long. */
function serialize(max: number, build: (length: number) => RootContent[]): string {
  const options = {
    extensions: [gfmToMarkdown({ tablePipeAlign: false })],
    unsafe: FORGE_MARKUP,
    bullet: "-" as const,
  };
  for (let length = max; ; length = Math.floor(length * 0.7)) {
    const markdown = toMarkdown({ type: "root", children: build(length) }, options).trimEnd();
    if (markdown.length <= max || length === 0) return markdown;
  }
}

const prepared = (text: string, length: number): string =>
  shorten(redacted(text.replaceAll(/\r\n?/g, "\n")), length).toWellFormed();

function quotation(text: string, length: number): RootContent[] {
  return text.trim() === "" ? [] : [{ type: "blockquote", children: parseUntrusted(prepared(text, length)) }];
}

const inOneLine = (text: string, length: number) => plainText(prepared(text, length).replaceAll(/\s+/g, " ").trim());

/** Quotes a commit's message. The words that close an issue stay, because the commit closes that issue anyway. */
export const quoteCommitMessage = (text: string): string => serialize(MAX_PART, (length) => quotation(text, length));

/** Quotes each text below its title. They then notify nobody, load nothing, and close no issue. */
export function quote(quotes: readonly Quote[], max = MAX_QUOTES): string {
  const markdown = serialize(max, (length) =>
    quotes.flatMap(({ title = "", text }): RootContent[] => {
      const words = inOneLine(withoutClosing(title), length);
      const heading: RootContent = { type: "paragraph", children: [{ type: "strong", children: words }] };
      return [...(words.length === 0 ? [] : [heading]), ...quotation(withoutClosing(text), length)];
    }),
  );
  // Parsing drops indentation, which can bring a word and a number together.
  return withoutClosing(markdown);
}

export const quotePart = (text: string): string => quote([{ text }], MAX_PART);

export const plainLine = (text: string): string =>
  serialize(MAX_PART, (length) => [{ type: "paragraph", children: inOneLine(withoutClosing(text), length) }]);

export const codeBlock = (text: string): string =>
  serialize(MAX_PART, (length) => [{ type: "code", lang: "text", value: prepared(withoutClosing(text), length) }]);
