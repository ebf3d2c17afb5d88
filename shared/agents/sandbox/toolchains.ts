/** Finds the installed programs that a command needs, for a sandbox that shows only what it lists. */
import { existsSync } from "node:fs";
import { basename, delimiter, dirname, isAbsolute } from "node:path";
import { isWithin } from "../../core/paths.ts";
import { realPath } from "./mounts.ts";

/** A directory with such a name has its libraries beside it. */
const PROGRAM_DIRECTORIES = ["bin", "sbin", "shims", ".bin"];

/**
 * Lists the installation of each directory on `PATH`, or only that directory if the installation contains one of `secrets`.
 * It skips the directories in `writable`, where a link could lead anywhere.
 */
export function installationsOnPath(
  searchPath: string | undefined,
  secrets: readonly string[],
  writable: readonly string[],
): string[] {
  const isSafe = (path: string): boolean => !secrets.some((secret) => isWithin(realPath(path), secret));
  const directories = (searchPath ?? "")
    .split(delimiter)
    .filter((path) => isAbsolute(path) && existsSync(path) && !writable.some((each) => isWithin(each, path)));
  const found = directories.flatMap((path) => {
    const candidates = PROGRAM_DIRECTORIES.includes(basename(path)) ? [dirname(path), path] : [path];
    return candidates.find(isSafe) ?? [];
  });
  return [...new Set([...found, ...found.map(realPath)])];
}
