/** Checks relative links in Markdown, including their anchors, and the manual pages that other files mention. */
import { posix } from "node:path";
import { type Finding, type Tree } from "./tree.ts";

const FENCED_CODE = /^ *```[^]*?^ *```/gm;
const RELATIVE_LINK = /\]\((?![a-z]+:)([^)\s]+)\)/g;
const MANUAL_PATH = /(?<![\w/.-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g;
/** The npm package has `docs` but not the source. Only the pages for contributors may link there. */
const USER_PAGE = /^docs\/(?!development\/|appendix\/conformance\.md)/;
const SOURCE = /^(?:shared|services)\//;

export function checkLinks(tree: Tree): Finding {
  const problems: string[] = [];
  // Tests make up paths for their fixtures.
  for (const file of tree.files.filter((path) => !path.startsWith("test/"))) {
    for (const target of targetsOf(file, tree.read(file))) {
      if (!exists(tree, target)) problems.push(`${file}: broken link to ${target}`);
      else if (USER_PAGE.test(file) && SOURCE.test(target)) problems.push(`${file}: ${target} is not in the package`);
    }
  }
  return { problems };
}

/** Returns link targets as paths from the repository's root. */
function targetsOf(file: string, text: string): string[] {
  if (!file.endsWith(".md")) return text.match(MANUAL_PATH) ?? [];
  const prose = text.replaceAll(FENCED_CODE, "").replaceAll(/`[^`\n]*`/g, "");
  return [...prose.matchAll(RELATIVE_LINK)].map(([, link = ""]) =>
    link.startsWith("#") ? file + link : posix.join(posix.dirname(file), link),
  );
}

function exists(tree: Tree, target: string): boolean {
  const [path = "", anchor] = target.split("#");
  if (!tree.files.includes(path)) return tree.files.some((file) => file.startsWith(posix.join(path, "/")));
  return anchor === undefined || anchorsOf(tree.read(path)).includes(anchor);
}

/** Converts headings to anchors as GitHub does. */
function anchorsOf(markdown: string): string[] {
  const headings = markdown.replaceAll(FENCED_CODE, "").matchAll(/^#+ (.*)/gm);
  return [...headings].map(([, title = ""]) =>
    title
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}
