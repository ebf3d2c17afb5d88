/** Adds ignored files to `.worktreeinclude`, so that new worktrees get copies of them. */
import { lstatSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import { rootOfCheckout } from "../task/checkout.ts";

/** What has a meaning in a pattern of `.gitignore`. A space has one only at the end. */
const SPECIAL_CHARACTER = /[\\*?[]| $/g;
/** A pattern cannot contain one, so it gets a wildcard instead. */
const LINE_BREAK = /[\r\n]/g;

const patternOf = (path: string): string =>
  `/${path.replaceAll(SPECIAL_CHARACTER, "\\$&").replaceAll(LINE_BREAK, "?")}`;

/** `paths` start at the root of the repository. Returns the path of the file. */
export function includeFiles(project: string, paths: readonly string[]): string {
  const file = join(rootOfCheckout(project), ".worktreeinclude");
  const stats = lstatSync(file, { throwIfNoEntry: false });
  // A link that came with the repository could lead to any file of the user's.
  if (stats?.isFile() === false)
    throw new UsageError(`cannot add to ${file}: it is not a regular file`, { next: "list the files there yourself" });
  const before = stats === undefined ? "" : readTextFile(file);
  const ending = before.includes("\r\n") ? "\r\n" : "\n";
  const separator = before === "" || before.endsWith("\n") ? "" : ending;
  writeFileSync(file, before + separator + paths.map((path) => patternOf(path) + ending).join(""));
  return file;
}
