/** Finds a path to Node that still works after a package manager has upgraded it. */
import { existsSync, realpathSync } from "node:fs";
import { delimiter, isAbsolute, join } from "node:path";
import { isExecutable, unlessFailing } from "./files.ts";

/** A directory that an upgrade deletes, and the link that the package manager keeps pointing at the current one. */
const VERSIONED_DIRECTORIES: readonly (readonly [RegExp, string])[] = [
  // Homebrew: /opt/homebrew/Cellar/node@22/22.1.0/bin/node is also /opt/homebrew/opt/node@22/bin/node.
  [/\/Cellar\/([^/]+)\/[^/]+\//, "/opt/$1/"],
  // Snap: /snap/node/9485/bin/node is also /snap/node/current/bin/node.
  [/\/snap\/([^/]+)\/x?\d+\//, "/snap/$1/current/"],
];

/** Returns a path without the version if one leads to `node`, or to its successor if it has been deleted. */
export function stableNodePath(node: string): string {
  const links = VERSIONED_DIRECTORIES.map(([directory, link]) => node.replace(directory, link));
  const isDeleted = !existsSync(node);
  const isUsable = (link: string): boolean =>
    isDeleted ? existsSync(link) : unlessFailing(() => realpathSync(link)) === node;
  return links.find((link) => link !== node && isUsable(link)) ?? node;
}

/**
 * Use this instead of `process.execPath` in a path that is stored, and in a process that runs for long. If Node has
 * been deleted, as by a version manager, it returns the one on `PATH`.
 */
export function nodeProgram(): string {
  const node = stableNodePath(process.execPath);
  if (existsSync(node)) return node;
  const onPath = (process.env["PATH"] ?? "").split(delimiter).map((directory) => join(directory, "node"));
  return onPath.find((path) => isAbsolute(path) && isExecutable(path)) ?? node;
}
