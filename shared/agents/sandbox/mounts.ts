/** The file system that a sandbox sees, as a list of rules. The rule with the longest matching path applies. */
import { existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { unlessFailing } from "../../core/files.ts";
import { isWithin } from "../../core/paths.ts";

export type Mount = {
  readonly path: string;
  /** `private` is an empty directory in memory. A `hidden` path cannot be read or listed. */
  readonly access: "read" | "write" | "private" | "hidden";
  /** What appears at `path`, if that is not the same path of the host. */
  readonly source?: string;
};

/** Follows the links in the part of the path that exists. Another program may delete it at any moment. */
export function realPath(path: string): string {
  const absolute = resolve(path);
  return unlessFailing(() => realpathSync(absolute)) ?? join(realPath(dirname(absolute)), basename(absolute));
}

export const isDirectory = (path: string): boolean => unlessFailing(() => statSync(path).isDirectory()) ?? false;

/** Makes a rule for each of the paths that exists. */
export const mountsOf = (access: Mount["access"], paths: readonly string[]): Mount[] =>
  paths.filter((path) => existsSync(path)).map((path) => ({ path, access }));

/** Of two rules for one path, the later one applies. */
const ordered = (mounts: readonly Mount[]): Mount[] => mounts.toSorted((a, b) => a.path.length - b.path.length);

export const mountAt = (mounts: readonly Mount[], path: string): Mount | undefined =>
  ordered(mounts).findLast((mount) => isWithin(mount.path, path));

/**
 * A mount point cannot be renamed, but a directory above it can, after which the protected path could be created again.
 * So each writable directory above a mount point becomes one too.
 */
function pinnedParents(mounts: readonly Mount[]): Mount[] {
  const parents = new Set<string>();
  for (const { path } of mounts) {
    for (let parent = dirname(path); ; parent = dirname(parent)) {
      const around = mountAt(mounts, parent);
      if (around?.access !== "write" || around.source !== undefined || around.path === parent) break;
      parents.add(parent);
    }
  }
  return mountsOf("write", [...parents]);
}

/** Returns bubblewrap's arguments. What no rule covers is read-only. */
export function mountArguments(mounts: readonly Mount[]): string[] {
  const sealed: string[] = [];
  const all = ordered([...mounts, ...pinnedParents(mounts)]).flatMap(({ path, access, source = path }) => {
    if (access === "read") return ["--ro-bind", source, path];
    if (access === "write") return ["--bind", source, path];
    if (access === "private") return path === "/dev" ? ["--dev", path] : ["--tmpfs", path];
    if (!isDirectory(path)) return ["--ro-bind", "/dev/null", path];
    // It becomes read-only last, after the mount points inside it have been created.
    sealed.push("--remount-ro", path);
    return ["--perms", "0111", "--tmpfs", path];
  });
  return ["--ro-bind", "/", "/", "--proc", "/proc", ...all, ...sealed];
}
