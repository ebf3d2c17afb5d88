/** The command that starts this CLI, for hints that the user can paste into a shell. */
import { existsSync, realpathSync } from "node:fs";
import { basename, delimiter, dirname, join, resolve } from "node:path";
import { readIfThere } from "../../shared/core/files.ts";
import { ancestors } from "../../shared/local/project.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { shellQuote } from "../../shared/core/shell-quote.ts";

type Start = { readonly script?: string | undefined; readonly path?: string | undefined };

/**
 * Returns `cotal` after a global install, `npx cotal` in a checkout or a project that has installed the package, and
 * otherwise the program's path. `directory` is where the user will type it. Anywhere else, `npx cotal` would download an
 * unrelated package.
 */
export function ownCommand(
  directory = ".",
  { script = process.argv[1] ?? "", path = process.env["PATH"] ?? "" }: Start = {},
): string {
  // npm adds `node_modules/.bin` to PATH only while it runs a command.
  const onPath = path
    .split(delimiter)
    .filter((folder) => folder !== "" && basename(folder) !== ".bin")
    .map((folder) => join(folder, "cotal"))
    .find((file) => existsSync(file));
  if (onPath !== undefined && existsSync(script) && realpathSync(onPath) === realpathSync(script)) return "cotal";
  if (isFoundByNpx(resolve(directory))) return "npx cotal";
  // Some package managers install a wrapper script instead of a link.
  if (onPath !== undefined) return "cotal";
  return basename(script) === "cotal" ? shellQuote(script) : `node ${shellQuote(script)}`;
}

function isFoundByNpx(directory: string): boolean {
  const folders = ancestors(directory);
  if (folders.some((folder) => existsSync(join(folder, "node_modules", ".bin", "cotal")))) return true;
  const manifest = folders.map((folder) => join(folder, "package.json")).find((file) => existsSync(file));
  if (manifest === undefined || !existsSync(join(dirname(manifest), "cli", "bin.js"))) return false;
  const parsed = parseJson(readIfThere(manifest) ?? "");
  return typeof parsed === "object" && parsed !== null && "name" in parsed && parsed.name === "cotal";
}
