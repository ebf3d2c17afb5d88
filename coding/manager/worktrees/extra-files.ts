/**
 * Tells an agent's work from the untracked files that a worktree's preparation or its tests created.
 *
 * Such files are listed as entries. An entry is a path from the worktree's root: a file such as `.env`, or a directory
 * such as `web/node_modules/`, which ends with `/` and stands for everything in it.
 */
import { join } from "node:path";
import { scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";

/** Returns the entry that is `path` or contains it, if there is one. */
export type FindEntry = (path: string) => string | undefined;

/** Directories that an installer or a compiler fills, and can fill again. Each pattern matches the end of a path. */
const INSTALLED_DIRECTORIES = [
  // web/node_modules/, .venv/, target/
  /(?:^|\/)(?:node_modules|\.?venv|target)\/$/,
  // .husky/_/
  /(?:^|\/)\.husky\/_\/$/,
  // src/shop.egg-info/
  /[^/]\.egg-info\/$/,
];
/** Directories that are never source code, such as `shop/__pycache__/` or `.mypy_cache/`. */
const CACHE_DIRECTORY = /(?:^|\/)(?:__pycache__|\.pytest_cache|\.mypy_cache|\.ruff_cache|\.nyc_output)\/$/;

/** Lists the directories of a path, outermost first: `a/` and `a/b/` for `a/b/c.js`. */
function directoriesOf(path: string): string[] {
  const directories: string[] = [];
  for (let slash = path.indexOf("/"); slash >= 0; slash = path.indexOf("/", slash + 1))
    directories.push(path.slice(0, slash + 1));
  return directories;
}

const installedDirectoryOf: FindEntry = (path) =>
  directoriesOf(path).find((directory) => INSTALLED_DIRECTORIES.some((pattern) => pattern.test(directory)));

const cacheDirectoryOf: FindEntry = (path) => directoriesOf(path).find((directory) => CACHE_DIRECTORY.test(directory));

/** Returns the directory around a path that a tool fills, such as `web/node_modules/` for a file of a package. */
export const toolDirectoryOf: FindEntry = (path) => installedDirectoryOf(path) ?? cacheDirectoryOf(path);

/** If several of the `entries` contain a path, the returned function finds the outermost. */
export function entryFinder(entries: readonly string[] = []): FindEntry {
  const known = new Set(entries);
  return (path) => [...directoriesOf(path), path].find((candidate) => known.has(candidate));
}

/** Finds the new files that must not be committed: those of the preparation, those of the tests, and caches. */
export function extraFinder({ copied = [], outputs = [] }: Pick<WorktreeRecord, "copied" | "outputs">): FindEntry {
  const findRecorded = entryFinder([...copied, ...outputs]);
  return (path) => findRecorded(path) ?? cacheDirectoryOf(path);
}

/** Finds the untracked files that no agent created. */
export function preparedFinder({ prepared = [], copied = [] }: Pick<WorktreeRecord, "prepared" | "copied">): FindEntry {
  return entryFinder([...prepared, ...copied]);
}

/** Lists the entries that Git ignores, and the directories that contain nothing else. */
export async function listIgnored(git: Git, worktree: string): Promise<string[]> {
  const { entries } = await git.scan(worktree);
  const ignored = entries.filter(({ kind }) => kind === "ignored").map(({ path }) => path);
  const directories = new Set(ignored.flatMap((entry) => directoriesOf(entry).filter((each) => each !== entry)));
  if (directories.size > 0) {
    const untracked = entries.filter(({ kind }) => kind === "untracked").map(({ path }) => path);
    for (const file of [...(await git.index(worktree)).paths, ...untracked])
      for (const directory of directoriesOf(file)) directories.delete(directory);
  }
  return [...directories, ...ignored].toSorted();
}

/** Lists the untracked files, ignored or not. A directory that is ignored or that a tool fills is one entry. */
export async function listExtraFiles(git: Git, worktree: Pick<WorktreeRecord, "path">): Promise<string[]> {
  const { entries } = await git.scan(worktree.path);
  const untracked = entries.filter(({ kind }) => kind === "untracked" || kind === "ignored");
  return [...new Set(untracked.map(({ path }) => toolDirectoryOf(path) ?? path))];
}

/** Lists the ignored files and directories that an agent created, other than those that tools fill. */
export async function listUnlanded(git: Git, record: WorktreeRecord): Promise<string[]> {
  const findPrepared = preparedFinder(record);
  const entries = await listExtraFiles(git, record);
  return entries.filter((entry) => findPrepared(entry) === undefined && toolDirectoryOf(entry) === undefined);
}

/** Moves files to the worktree's scratch directory, or back unless the worktree has them again. Safe to repeat. */
export async function moveFiles(
  git: Git,
  worktree: string,
  entries: readonly string[],
  way: "aside" | "back",
): Promise<void> {
  if (entries.length === 0) return;
  const aside = join(scratchOf(worktree), "aside");
  const [from, to] = way === "aside" ? [".", aside] : [aside, "."];
  const move = shellScript("coding/manager/worktrees/scripts/move-files.sh", from, to);
  const paths = entries.map((entry) => (entry.endsWith("/") ? entry.slice(0, -1) : entry));
  // There may be more paths than fit in one command line.
  await git.program(worktree, ["xargs", "-0", ...move], { input: paths.join("\0") }, "mv");
}
