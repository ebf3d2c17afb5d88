/** Locates the files that ship beside Cotal's code, such as scripts and built-in workflows. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { ErrorCode, notExecuted } from "./contract/errors.ts";

/**
 * Returns where a file is in this checkout or build, given its path from the repository's root. It searches upwards,
 * because the bundler may place this module at any depth below the root.
 */
export function shippedFile(path: string): string {
  for (let root = import.meta.dirname; ; root = dirname(root)) {
    if (existsSync(join(root, path))) return join(root, path);
    if (root === dirname(root)) throw notExecuted(ErrorCode.Internal, `the file ${path} is missing`, "reinstall Cotal");
  }
}
