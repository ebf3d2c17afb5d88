/** Tells an agent's work from the untracked files that a worktree's preparation or its tests created. */
import { join } from "node:path";
import { scratchOf } from "../../../../shared/changes/worktrees/folder.ts";
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";

/** Directories that tools fill, and can fill again. */
const TOOL_DIRECTORY = /^(?:.*?\/)??(?:node_modules|\.?venv|target|\.husky\/_|[^/]+\.egg-info)\//;
/** Directories that are never source code. */
const CACHE_DIRECTORY = /^(?:.*?\/)??(?:__pycache__|\.(?:pytest|mypy|ruff)_cache|\.nyc_output)\//;

export const toolDirectoryOf = (path: string): string | undefined =>
  (TOOL_DIRECTORY.exec(path) ?? CACHE_DIRECTORY.exec(path))?.[0];

/** Lists the untracked files, ignored or not. A directory that is ignored or belongs to a tool is one entry, with `/`. */
export async function listExtraFiles(git: Git, { path }: Pick<WorktreeRecord, "path">): Promise<string[]> {
  const status = ["status", "--porcelain", "-z", "--no-renames", "--untracked-files=all", "--ignored=matching"];
  const paths = (await git.list(path, status)).flatMap((entry) => (/^[?!]/.test(entry) ? entry.slice(3) : []));
  return [...new Set(paths.map((each) => toolDirectoryOf(each) ?? each))];
}

/** Returns a function that finds the entry that is a path, or a directory around it. */
export function entryFinder(entries: readonly string[] = []): (path: string) => string | undefined {
  const all = new Set(entries);
  return (path) => {
    for (let end = path.indexOf("/"); end >= 0; end = path.indexOf("/", end + 1)) {
      if (all.has(path.slice(0, end + 1))) return path.slice(0, end + 1);
    }
    return all.has(path) ? path : undefined;
  };
}

/** Like `entryFinder`, for the new files that must not be committed. */
export function extraFinder(record: Pick<WorktreeRecord, "copied" | "outputs">): (path: string) => string | undefined {
  const find = entryFinder([...(record.copied ?? []), ...(record.outputs ?? [])]);
  return (path) => find(path) ?? CACHE_DIRECTORY.exec(path)?.[0];
}

/** Lists the ignored files and directories that an agent created, other than those that tools fill. */
export async function listUnlanded(git: Git, record: WorktreeRecord): Promise<string[]> {
  const findPrepared = entryFinder([...(record.prepared ?? []), ...(record.copied ?? [])]);
  const isOwn = (entry: string): boolean => findPrepared(entry) === undefined && toolDirectoryOf(entry) === undefined;
  return (await listExtraFiles(git, record)).filter(isOwn);
}

/** Moves files to the worktree's scratch directory, or back unless the worktree has them again. Safe to repeat. */
export async function moveFiles(
  git: Git,
  path: string,
  entries: readonly string[],
  way: "aside" | "back",
): Promise<void> {
  const aside = join(scratchOf(path), "aside");
  const script = `to=$1; shift; for p; do
    [ -e "$0/$p" ] || [ -L "$0/$p" ] || continue
    if [ "$to" = . ] && [ -e "./$p" ]; then rm -rf "$0/$p"; continue; fi
    mkdir -p "$(dirname "$to/$p")" && mv "$0/$p" "$to/$p" || exit
  done`;
  const input = entries.map((entry) => entry.replace(/\/$/, "")).join("\0");
  const ends = way === "aside" ? [".", aside] : [aside, "."];
  if (input !== "") await git.program(path, ["xargs", "-0", "sh", "-c", script, ...ends], { input }, "mv");
}
