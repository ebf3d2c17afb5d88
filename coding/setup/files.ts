/** Reads a project's files. An agent may have replaced any of them with a link, a FIFO or a huge file. */
import { createHash } from "node:crypto";
import { closeSync, constants, existsSync, fstatSync, openSync, readSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, delimiter, dirname, isAbsolute, join, relative } from "node:path";
import { isExecutable } from "../../shared/core/files.ts";
import { isWithin } from "../../shared/core/paths.ts";
import type { Site, Variables } from "./site.ts";

export const MAX_LOCKFILE_BYTES = 32 * 1024 * 1024;
const MAX_MANIFEST_BYTES = 1024 * 1024;
/** A path in vendored code or a sample, such as `examples/app/package.json`. */
export const SAMPLES = /(?:^|\/)(?:node_modules|vendor|third_party|testdata|_*fixtures?_*|examples?|templates?)\//;

export const isSample = (path: string): boolean => SAMPLES.test(path);

export const withoutFinalSlash = (path: string): string => (path.endsWith("/") ? path.slice(0, -1) : path);

export function tryRealPath(path: string): string | undefined {
  try {
    return realpathSync.native(path);
  } catch {
    return undefined;
  }
}

/** Returns "" unless the path leads to a regular file in `root` of at most `maxBytes`. */
export function readText(root: string, path: string, maxBytes = MAX_MANIFEST_BYTES): string {
  let descriptor: number | undefined;
  try {
    const real = realpathSync.native(join(root, path));
    if (!isWithin(realpathSync.native(root), real) || !statSync(real).isFile()) return "";
    descriptor = openSync(real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
    // A directory of the path may have been replaced by a link meanwhile. Linux tells which file was opened.
    if ((tryRealPath(`/proc/self/fd/${descriptor}`) ?? real) !== real) return "";
    const stats = fstatSync(descriptor);
    if (!stats.isFile() || stats.size > maxBytes) return "";
    const buffer = Buffer.alloc(stats.size);
    return buffer.toString("utf8", 0, readSync(descriptor, buffer));
  } catch {
    return "";
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

export function digestFiles(root: string, paths: readonly string[], salt = ""): string {
  const hash = createHash("sha256").update(salt);
  for (const path of paths) hash.update(`\0${path}\0`).update(readText(root, path, MAX_LOCKFILE_BYTES));
  return hash.digest("hex").slice(0, 32);
}

/** Lists a relative path and the directories above it, ending with ".". */
export const upwards = (path: string): string[] =>
  path === dirname(path) ? [path] : [path, ...upwards(dirname(path))];

/** Lists the directory where commands run and those above it, relative to the worktree. */
export const enclosing = (site: Site): string[] => upwards(relative(site.path, site.directory) || ".");

/** A task asks the same few questions dozens of times, and a large repository makes each answer slow. */
const matchingFiles = new WeakMap<Site["tracked"], WeakMap<RegExp, readonly string[]>>();

export function trackedFiles({ tracked }: Site, name: RegExp): string[] {
  const byName = matchingFiles.get(tracked) ?? new WeakMap<RegExp, readonly string[]>();
  const files = byName.get(name) ?? tracked.filter((path) => name.test(basename(path)));
  matchingFiles.set(tracked, byName.set(name, files));
  return [...files];
}

/** Lists the directories that have such a manifest, apart from samples and vendored code. */
export function projectDirectories(site: Site, manifest: RegExp): string[] {
  const own = enclosing(site);
  const files = trackedFiles(site, manifest).filter((path) => own.includes(dirname(path)) || !SAMPLES.test(path));
  return [...new Set(files.map((path) => dirname(path)))];
}

/** Whether a path is the user's own. A worktree can be inside the checkout, in `NESTED_WORKTREE_FOLDER`. */
export const isInCheckout = (site: Site, path: string): boolean =>
  isWithin(site.repository, path) && ![site.path, site.scratch].some((root) => isWithin(root, path));

export function findProgram(shell: Variables | NodeJS.ProcessEnv, name: string): string | undefined {
  const paths = (shell["PATH"] ?? "").split(delimiter).map((directory) => join(directory, name));
  return paths.find((path) => isAbsolute(path) && existsSync(path) && isExecutable(path));
}

/** Returns the closest of the directories to the one where commands run, at or above it. */
export const nearestOf = (site: Site, directories: readonly string[]): string | undefined =>
  enclosing(site).find((directory) => directories.includes(directory));

/** Returns the directory that a variable of the user's shell names, or else `fallback` in the user's home. */
export const userDirectory = ({ shell }: Site, variable: string, fallback: string): string =>
  shell[variable] || join(shell["HOME"] ?? homedir(), fallback);
