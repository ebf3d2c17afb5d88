/**
 * Checks relative links in Markdown, including their anchors, and the manual pages that other files mention. A page in
 * the npm package may link only to files that are in the package too.
 */
import { posix } from "node:path";
import { type Finding, type Tree } from "./tree.ts";

const FENCED_CODE = /^ *```[^]*?^ *```/gm;
const RELATIVE_LINK = /\]\((?![a-z]+:)([^)\s]+)\)/g;
const MANUAL_PATH = /(?<![\w/.-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g;
/** npm packs these without an entry in `files`. */
const ALWAYS_PACKED = ["LICENSE", "README.md", "package.json"];

export function checkLinks(tree: Tree): Finding {
  const problems: string[] = [];
  const isPacked = packedTest(tree);
  // Tests make up paths for their fixtures.
  for (const file of tree.files.filter((path) => !path.startsWith("test/"))) {
    const targets = targetsOf(file, tree.read(file));
    const isPackedPage = targets.length > 0 && isPacked(file);
    for (const target of targets) {
      if (!exists(tree, target)) problems.push(`${file}: broken link to ${target}`);
      else if (isPackedPage && !filesAt(tree, target).some(isPacked))
        problems.push(`${file}: ${target} is not in the package; add it to "files" in package.json`);
    }
  }
  return { problems };
}

/** Returns a function that says whether npm packs a file. */
function packedTest({ files, read }: Tree): (file: string) => boolean {
  if (!files.includes("package.json")) return () => false;
  const manifest = JSON.parse(read("package.json")) as { files: string[] };
  const entries = [...ALWAYS_PACKED, ...manifest.files];
  return (file) =>
    entries.some((entry) => file.startsWith(`${entry}/`)) || entries.some((entry) => posix.matchesGlob(file, entry));
}

/** Returns link targets as paths from the repository's root. */
function targetsOf(file: string, text: string): string[] {
  if (!file.endsWith(".md")) return text.match(MANUAL_PATH) ?? [];
  const prose = text.replaceAll(FENCED_CODE, "").replaceAll(/`[^`\n]*`/g, "");
  return [...prose.matchAll(RELATIVE_LINK)].map(([, link = ""]) =>
    link.startsWith("#") ? file + link : posix.join(posix.dirname(file), link),
  );
}

/** Returns the file that a link leads to, or the files in its directory. */
function filesAt({ files }: Tree, target: string): string[] {
  const [path = ""] = target.split("#");
  const directory = posix.join(path, "/");
  return files.filter((file) => file === path || file.startsWith(directory));
}

function exists(tree: Tree, target: string): boolean {
  const [path = "", anchor] = target.split("#");
  if (!tree.files.includes(path)) return filesAt(tree, path).length > 0;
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
