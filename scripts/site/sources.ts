/**
 * Chooses the site's content: the manual, and every file of the repository that its links lead to. The project has no
 * public URL to link to, so those files become pages under `/repository`.
 */
import { posix } from "node:path";
import type { Tree } from "../check/tree.ts";
import { rewriteLinks } from "./markdown.ts";
import { sidebarOf } from "./sidebar.ts";

/** The keys of both maps are paths in VitePress's source directory. */
export type Sources = {
  readonly texts: ReadonlyMap<string, string>;
  /** The repository's files that are served unchanged. */
  readonly copies: ReadonlyMap<string, string>;
  readonly problems: readonly string[];
};

const INDEX = "docs/README.md";
const EXTERNAL = /^[a-z]+:/;
const SERVED_UNCHANGED = /\.(?:png|svg|jpg|gif)$|^docs\/.*\.json$/;
/** Other Markdown files, such as personas, are shown as source. */
const PROSE = /^docs\/.*\.md$|(?:^|\/)(?:README|CONTRIBUTING)\.md$/;
const HIGHLIGHTED = new Set(["go", "js", "json", "md", "mjs", "mts", "py", "sh", "ts", "yaml", "yml"]);
const NOT_SEARCHED = "---\nsearch: false\n---\n\n";

/** Returns where a file or directory of the repository is on the site. VitePress would skip a name that starts with a dot. */
const locationOf = (path: string): string =>
  `${path}/`.startsWith("docs/") ? path.slice("docs/".length) : `repository/${path.replaceAll(/(?<=^|\/)\./g, "dot.")}`;

function sourcePage(path: string, text: string): string {
  const extension = posix.extname(path).slice(1);
  const longestFence = Math.max(2, ...(text.match(/`+/g) ?? []).map(({ length }) => length));
  const fence = "`".repeat(longestFence + 1);
  const language = HIGHLIGHTED.has(extension) ? extension : "text";
  return `# \`${path}\`\n\n${fence}${language}\n${text.trimEnd()}\n${fence}\n`;
}

export function sourcesOf(tree: Tree): Sources {
  const files = new Set(tree.files);
  const texts = new Map<string, string>();
  const copies = new Map<string, string>();
  const problems: string[] = [];

  /** Reserves the page before it is written, because pages link to each other in cycles. */
  function addPage(page: string, write: () => string): string {
    if (!texts.has(page)) texts.set(page, "").set(page, write());
    return `/${page}`;
  }

  function addFile(file: string): string {
    const location = locationOf(file);
    if (SERVED_UNCHANGED.test(file)) {
      copies.set(`public/${location}`, file);
      return `/${location}`;
    }
    if (!PROSE.test(file)) return addPage(`${location}.md`, () => NOT_SEARCHED + sourcePage(file, tree.read(file)));
    const page = location.replace(/README\.md$/, "index.md");
    return addPage(page, () => rewriteLinks(tree.read(file), (url) => follow(file, url)));
  }

  function addDirectory(directory: string): string | undefined {
    const readme = posix.join(directory, "README.md");
    if (files.has(readme)) return addFile(readme);
    const contents = tree.files.filter((file) => file.startsWith(`${directory}/`));
    if (contents.length === 0) return undefined;
    return addPage(`${locationOf(directory)}/index.md`, () => {
      const items = contents.map((file) => `- [\`${posix.relative(directory, file)}\`](${addFile(file)})\n`);
      return `${NOT_SEARCHED}# \`${directory}\`\n\n${items.join("")}`;
    });
  }

  /** Adds a link's target to the site, and returns its address there. */
  function follow(page: string, url: string): string {
    if (EXTERNAL.test(url) || url.startsWith("#")) return url;
    const [path = "", anchor] = url.split("#");
    const target = posix.join(posix.dirname(page), path).replace(/\/$/, "");
    const address = files.has(target) ? addFile(target) : addDirectory(target);
    if (address === undefined) problems.push(`${page}: broken link to ${url}`);
    return (address ?? path) + (anchor === undefined ? "" : `#${anchor}`);
  }

  for (const file of tree.files) if (file.startsWith("docs/")) addFile(file);
  addFile(INDEX);
  texts.set("sidebar.json", JSON.stringify(sidebarOf(texts.get("index.md") ?? "")));
  return { texts, copies, problems };
}
