/** Finds the files that a release's manual tells users to run, copy or name on a command line. */
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { join, matchesGlob, posix } from "node:path";
import { fromMarkdown } from "mdast-util-from-markdown";

const PAGES = ["README.md", "docs/**/*.md", "examples/**/README.md"];
/** These describe the source, for contributors. The last three pages have moved since 0.8.0. */
const CONTRIBUTOR_PAGES = ["docs/development/**", "docs/**/{conformance,profiles,performance}.md"];
/** Outside a shell block, a page may name a file only to explain it. Those that users run are in these places. */
const USER_FILES = ["{examples,deploy,workflows/templates}/**", "cli/bin.js", "*.{yml,conf}", "Dockerfile", ".env.*"];
/** The manual offers every program in this folder. */
const WORKFLOWS = "examples/workflows/*";

type MarkdownNode = {
  type: string;
  lang?: string | null | undefined;
  value?: string;
  url?: string;
  children?: MarkdownNode[];
};

const isForUsers = (file: string) => USER_FILES.some((pattern) => matchesGlob(file, pattern));

function* mentionedPaths(page: string, node: MarkdownNode): Generator<string> {
  const besidePage = (path: string) => posix.join(posix.dirname(page), path);
  if (node.url !== undefined) yield* [besidePage(node.url.replace(/#.*/, ""))].filter(isForUsers);
  if (node.type === "code" || node.type === "inlineCode") {
    const words = node.value?.match(/[\w./-]+/g) ?? [];
    const paths = words.flatMap((word) => [
      posix.normalize(word.replace(/^.*node_modules\/cotal\//, "")),
      besidePage(word),
    ]);
    yield* paths.filter((path) => node.lang === "sh" || isForUsers(path));
  }
  for (const each of node.children ?? []) yield* mentionedPaths(page, each);
}

const statOf = (root: string, path: string) => (existsSync(join(root, path)) ? statSync(join(root, path)) : undefined);

function manualFiles(root: string): string[] {
  const mentioned = globSync(PAGES, { cwd: root, exclude: CONTRIBUTOR_PAGES }).flatMap((page) => [
    ...mentionedPaths(page, fromMarkdown(readFileSync(join(root, page), "utf8"))),
  ]);
  const paths = new Set([...mentioned, ...globSync(WORKFLOWS, { cwd: root })]);
  return [...paths].filter((path) => !/^(?:\.\.|node_modules)\//.test(path) && statOf(root, path)?.isFile()).sort();
}

function isPackaged(root: string, file: string): boolean {
  const { files } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { files: string[] };
  return files.some((pattern) => matchesGlob(file, pattern) || matchesGlob(file, `${pattern}/**`));
}

const isExecutable = (root: string, file: string) => (Number(statOf(root, file)?.mode) & 0o100) !== 0;

/** Compares the files of the manual under `released` with those under `current`. */
export function breakingFileChanges(released: string, current: string): string[] {
  return manualFiles(released).flatMap((file) => {
    if (!statOf(current, file)?.isFile()) return [`file ${file} is gone`];
    if (isExecutable(released, file) && !isExecutable(current, file)) return [`file ${file} is no longer executable`];
    if (isPackaged(released, file) && !isPackaged(current, file)) return [`file ${file} is no longer in the package`];
    return [];
  });
}
