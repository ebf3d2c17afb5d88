/**
 * Loads the shell, Python and JavaScript programs that Cotal runs in other processes. Each is a file in a folder named
 * `scripts` beside the code that uses it, and the build copies those folders.
 *
 * An interpreter is given a script's text instead of its path. So the script also runs where Cotal's installation cannot
 * be read: in a sandbox, as another user, or in a container.
 */
import { readFileSync } from "node:fs";
import { shippedFile } from "./shipped-files.ts";

/** A script's path from the root of the repository, such as `coding/manager/setup/scripts/overlay.py`. */
export type ScriptPath = `${string}/scripts/${string}`;

const loaded = new Map<ScriptPath, string>();

/** Returns a script's text, for an option such as `python -c` or `node -e`. */
export function readScript(path: ScriptPath): string {
  const text = loaded.get(path) ?? readFileSync(shippedFile(path), "utf8");
  loaded.set(path, text);
  return text;
}

/** Returns the command that runs a shell script with `args` as `$1`, `$2` and so on. */
export const shellScript = (path: ScriptPath, ...args: readonly string[]): [string, ...string[]] => [
  "sh",
  "-c",
  readScript(path),
  "sh",
  ...args,
];
