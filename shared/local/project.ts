/** Finds the project that a directory belongs to. */
import { existsSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { CHECKOUT_FILE, worktreeFolder } from "../agents/programs/worktree-folder.ts";
import { tryReadFile } from "../core/files.ts";

/** `.git` is a file in a submodule or a linked worktree. */
const MARKERS = ["cotal.yaml", ".cotal", ".git"];
const OLD_WORKTREE = /\/\.cotal\/worktrees\/[^/]+/g;
const STICKY = 0o1000;

/**
 * Returns the real path of the nearest directory, from `directory` upwards, that has `cotal.yaml`, `.cotal` or `.git`.
 * A directory in an agent's worktree counts as the same directory in the checkout that the worktree came from.
 */
export function findProject(directory: string, home = homedir()): string | undefined {
  return searchPath(directory, home).find((folder) => MARKERS.some((name) => existsSync(join(folder, name))));
}

/**
 * Lists the directories that could be the project of `directory`, nearest first. The search does not go up into the
 * home directory, the root or a shared directory such as `/tmp`, because they hold unrelated projects.
 */
export function searchPath(directory: string, home = homedir()): string[] {
  // The current directory may have been deleted.
  if (!isAbsolute(directory) && !hasCurrentDirectory()) return [];
  const folders = ancestors(inCheckout(realPath(directory)));
  const realHome = realPath(home);
  const end = folders.findIndex((folder) => folder === realHome || folder === sep || isShared(folder));
  return folders.slice(0, Math.max(end, 1));
}

function inCheckout(directory: string): string {
  for (const worktree of ancestors(directory)) {
    const checkout = tryReadFile(join(dirname(worktree), CHECKOUT_FILE)) ?? "";
    if (isAbsolute(checkout) && worktreeFolder(dirname(dirname(worktree)), checkout) === dirname(worktree))
      return join(checkout, relative(worktree, directory));
  }
  return resolve(sep, directory.replaceAll(OLD_WORKTREE, ""));
}

/** Returns an absolute path followed by each directory above it. */
export function ancestors(path: string): string[] {
  return dirname(path) === path ? [path] : [path, ...ancestors(dirname(path))];
}

/** Follows links. A path that does not exist is only made absolute. */
export function realPath(path: string): string {
  return existsSync(path) ? realpathSync.native(path) : resolve(path);
}

function hasCurrentDirectory(): boolean {
  try {
    return realpathSync.native(".") !== "";
  } catch {
    return false;
  }
}

function isShared(folder: string): boolean {
  return existsSync(folder) && (statSync(folder).mode & STICKY) !== 0;
}
