/**
 * Loads the shell, Python and JavaScript programs that Cotal runs in other processes. Each is a file in a folder named
 * `scripts` beside the code that uses it, and the build copies those folders.
 *
 * An interpreter is given a script's text instead of its path. So the script also runs where Cotal's installation cannot
 * be read: in a sandbox, as another user, or in a container.
 */
import { dirname, join } from "node:path";
import { ErrorCode, notExecuted } from "./contract/errors.ts";
import { readIfThere } from "./files.ts";

/** A script's path from the root of the repository, such as `services/manager/changes/setup/scripts/overlay.py`. */
export type ScriptPath = `${string}/scripts/${string}`;

const loaded = new Map<ScriptPath, string>();

/** Returns a script's text, for an option such as `python -c` or `node -e`. */
export function readScript(path: ScriptPath): string {
  const text = loaded.get(path) ?? findScript(path);
  loaded.set(path, text);
  return text;
}

/** Searches upwards, because the bundler may place this module at any depth below the root. */
function findScript(path: ScriptPath): string {
  for (let root = import.meta.dirname; ; root = dirname(root)) {
    const text = readIfThere(join(root, path));
    if (text !== undefined) return text;
    if (root === dirname(root))
      throw notExecuted(ErrorCode.Internal, `the script ${path} is missing`, "reinstall Cotal");
  }
}

/** Returns the command that runs a shell script with `args` as `$1`, `$2` and so on. */
export const shellScript = (path: ScriptPath, ...args: readonly string[]): [string, ...string[]] => [
  "sh",
  "-c",
  readScript(path),
  "sh",
  ...args,
];
