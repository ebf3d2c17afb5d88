/** Reads the manual's Markdown, and edits it without reformatting it. */
import type { Nodes, Root } from "mdast";
import { fromMarkdown } from "mdast-util-from-markdown";
import { gfmFromMarkdown } from "mdast-util-gfm";
import { gfm } from "micromark-extension-gfm";

export const parseMarkdown = (text: string): Root =>
  fromMarkdown(text, { extensions: [gfm()], mdastExtensions: [gfmFromMarkdown()] });

/** Lists a node and its descendants, in the order of the text. */
export const nodesOf = (node: Nodes): Nodes[] => [node, ...("children" in node ? node.children.flatMap(nodesOf) : [])];

/** Returns a node's text without markup. */
export const textOf = (node: Nodes): string =>
  nodesOf(node)
    .map((inner) => ("value" in inner ? inner.value : ""))
    .join("");

type Edit = { readonly start: number; readonly end: number; readonly text: string };

/** Replaces the target of each link and image, and removes comments. Code is left alone. */
export function rewriteLinks(markdown: string, rewrite: (url: string) => string): string {
  const edits = nodesOf(parseMarkdown(markdown)).flatMap((node): Edit[] => {
    const [start = 0, end = 0] = [node.position?.start.offset, node.position?.end.offset];
    if (node.type === "html" && node.value.startsWith("<!--")) return [{ start, end, text: "" }];
    if (!("url" in node)) return [];
    const text = rewrite(node.url);
    if (text === node.url) return [];
    // A link's text comes first, and may repeat its target.
    const urlStart = start + markdown.slice(start, end).lastIndexOf(node.url);
    return [{ start: urlStart, end: urlStart + node.url.length, text }];
  });
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((result, { start, end, text }) => result.slice(0, start) + text + result.slice(end), markdown);
}
