/**
 * Where worktrees are stored. They are outside the checkout, because tools search parent directories for packages and
 * settings, and subdirectories for tests.
 *
 * ROOT/REPOSITORY-HASH/
 *   .checkout        the path of the repository
 *   .cache/          installed dependencies, for the next worktree
 *   .scratch/NAME/   a worktree's caches and Python environment
 *   .spare-ID/       the unchanged files of a large worktree, for the next one
 *   NAME/            a worktree; that of a run is RUN--NAME
 */
import { homedir } from "node:os";
import { basename, dirname, isAbsolute, join } from "node:path";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";

/** A folder inside a repository that can have existing worktrees. They are never moved, because stored runs have their paths. */
export const NESTED_WORKTREE_FOLDER = ".cotal/worktrees";
export const CHECKOUT_FILE = ".checkout";

export function defaultWorktreeRoot({ XDG_DATA_HOME: data = "" }: NodeJS.ProcessEnv): string {
  return join(isAbsolute(data) ? data : join(homedir(), ".local/share"), "cotal/worktrees");
}

/** Where the worktrees of a project go that cannot work below a hidden directory. There is none if the user chose a place. */
export function visibleWorktreeRoot({ XDG_DATA_HOME: data = "" }: NodeJS.ProcessEnv): string | undefined {
  return isAbsolute(data) ? undefined : join(homedir(), "cotal-worktrees");
}

export function worktreeFolder(root: string, repository: string): string {
  const name = basename(repository).replaceAll(/[^\w-]/g, "_");
  return join(root, `${name.slice(0, 40)}-${digestHex(digestOf(repository)).slice(0, 10)}`);
}

export const scratchOf = (worktree: string): string => join(dirname(worktree), ".scratch", basename(worktree));
export const cacheOf = (worktree: string): string => join(dirname(worktree), ".cache");
