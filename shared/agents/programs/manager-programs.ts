/** Locates the helper programs that ship with the manager. */
import { existsSync } from "node:fs";
import { dirname, extname, join } from "node:path";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";

/**
 * Returns a program's path in `build`, a directory of built programs, or by default in this installation. Searches
 * upwards, because the bundler may place this module at any depth below the root.
 */
export function managerProgram(name: `${string}/main`, build?: string): string {
  if (build !== undefined) return join(build, `services/manager/${name}.js`);
  const file = `services/manager/${name}${extname(import.meta.filename)}`;
  for (let root = import.meta.dirname; root !== dirname(root); root = dirname(root)) {
    if (existsSync(join(root, file))) return join(root, file);
  }
  throw notExecuted(ErrorCode.Internal, `the program ${file} is missing`, "reinstall Cotal");
}

export const runnerProgram = (name: "main" | `${string}/main`, build?: string): string =>
  managerProgram(`runner/${name}`, build);
