/** Derives the site's navigation from the manual's index. */
import { nodesOf, parseMarkdown, textOf } from "./markdown.ts";

/** VitePress's format, in which `text` is HTML. */
export type SidebarItem = { text: string; link?: string; collapsed?: boolean; items?: SidebarItem[] };

const escapeHtml = (text: string): string => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

/** Each `##` heading is a section, each `###` heading a group in it, and each list item's first link a page. */
export function sidebarOf(index: string): SidebarItem[] {
  const sections: SidebarItem[] = [];
  let pages: SidebarItem[] | undefined;
  for (const node of nodesOf(parseMarkdown(index))) {
    if (node.type === "heading" && node.depth === 2) {
      pages = [];
      sections.push({ text: escapeHtml(textOf(node)), collapsed: true, items: pages });
    } else if (node.type === "heading" && node.depth === 3) {
      pages = [];
      sections.at(-1)?.items?.push({ text: escapeHtml(textOf(node)), items: pages });
    } else if (node.type === "listItem") {
      const link = nodesOf(node).find((inner) => inner.type === "link");
      if (link !== undefined) pages?.push({ text: escapeHtml(textOf(link)), link: link.url });
    }
  }
  return sections.filter(({ items }) => items?.length !== 0);
}
