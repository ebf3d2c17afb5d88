/** Tells an agent's work from the untracked files that a worktree's preparation or its tests created. */
import type { Git } from "./git.ts";
import type { WorktreeRecord } from "./worktree-records.ts";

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
