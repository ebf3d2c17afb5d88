/** What an agent program may read without asking. See docs/reference/sandbox.md. */
import { existsSync } from "node:fs";
import { readdir, realpath } from "node:fs/promises";
import { join } from "node:path";
import { isWithin } from "../../core/paths.ts";
import { isDirectory } from "./mounts.ts";

/** All paths have their links resolved. Of those that contain a file, the longest decides. */
export type ReadLimits = {
  /** The agent's repository, or else its working directory. */
  readonly project: string;
  /** Git's directory, which is outside a worktree. */
  readonly git: string;
  /** The user's skills and the like, most of which are inside the program's hidden directory. */
  readonly skills: readonly string[];
  readonly hidden: readonly string[];
};

/** Has the limits as JSON, for the hook of Claude Code and for the runner. */
export const READ_LIMITS_VARIABLE = "COTAL_READ_LIMITS";

/** A larger tree is assumed to have a link to a hidden path. */
const MAX_SEARCHED_DIRECTORIES = 100_000;

export function readLimitsIn(env: NodeJS.ProcessEnv): ReadLimits | undefined {
  const text = env[READ_LIMITS_VARIABLE];
  return text === undefined ? undefined : (JSON.parse(text) as ReadLimits);
}

/** The file systems of macOS ignore case. */
const isInside = (parent: string, path: string): boolean => isWithin(parent.toLowerCase(), path.toLowerCase());

export function isHidden({ project, skills, hidden }: ReadLimits, path: string): boolean {
  const shown = [project, ...skills].filter((each) => isWithin(each, path));
  return hidden.some((each) => isInside(each, path) && shown.every(({ length }) => length <= each.length));
}

/** Lists the hidden paths that exist below a directory. */
export const hiddenBelow = ({ hidden }: ReadLimits, directory: string): string[] =>
  hidden.filter((path) => isInside(directory, path) && existsSync(path));

/** Whether a search of `path` that follows no links could find something hidden. */
export const hasHidden = (limits: ReadLimits, path: string): boolean =>
  isHidden(limits, path) || hiddenBelow(limits, path).length > 0;

/** Whether a search of `root` that follows links could find something hidden. */
export async function leadsToHidden(limits: ReadLimits, root: string): Promise<boolean> {
  if (hasHidden(limits, root)) return true;
  const directories = new Set([root]);
  for (const directory of directories) {
    if (directories.size > MAX_SEARCHED_DIRECTORIES) return true;
    // The program cannot read such a directory either.
    for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [])) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) directories.add(path);
      const target = entry.isSymbolicLink() ? await realpath(path).catch(() => undefined) : undefined;
      if (target === undefined) continue;
      if (hasHidden(limits, target)) return true;
      if (isDirectory(target)) directories.add(target);
    }
  }
  return false;
}
