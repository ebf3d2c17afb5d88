/** Checks the links of the built site. VitePress checks neither anchors nor its navigation. */
import type { Tree } from "../check/tree.ts";

/** Only serves to resolve relative links. */
const ORIGIN = "http://site.invalid";

/** Returns an attribute's values. Text and code cannot match, because their `<` is escaped. */
const valuesOf = (html: string, attribute: string): string[] =>
  [...html.matchAll(new RegExp(`<\\w+(?: [^<>]*?)? ${attribute}="([^"]*)"`, "g"))].map(([, value = ""]) => value);

/** Returns one line for each link, image or script whose file or anchor is not in the site. */
export function brokenLinks(site: Tree): string[] {
  const pages = site.files.filter((file) => file.endsWith(".html"));
  const files = new Set(site.files);
  const anchors = new Map(pages.map((page) => [page, new Set(valuesOf(site.read(page), "id"))]));

  function exists({ pathname, hash }: URL): boolean {
    const file = decodeURIComponent(pathname).replace(/\/$/, "/index.html").slice(1);
    return files.has(file) && (hash === "" || anchors.get(file)?.has(decodeURIComponent(hash.slice(1))) === true);
  }

  return pages.flatMap((page) =>
    [...new Set(valuesOf(site.read(page), "(?:href|src)"))]
      .filter((link) => {
        const url = new URL(link, `${ORIGIN}/${page}`);
        return url.origin === ORIGIN && !exists(url);
      })
      .map((link) => `${page}: broken link to ${link}`),
  );
}
