/** Describes what a check left out or lacked. The built-in workflows import this file, so it may use only the workflow language. */
import { printable } from "./printable.ts";

const MAX_NAMED = 5;

function listText(items: readonly string[], count: number, separator: string): string {
  const named = items.slice(0, MAX_NAMED).map((item) => printable(item, 200));
  return `${named.join(separator)}${count > named.length ? ` and ${count - named.length} more` : ""}`;
}

export function alsoInCiText(alsoInCi: readonly { readonly command: string }[]): string {
  const commands = alsoInCi.map(({ command }) => command);
  return `Also in your CI, but not run: ${listText(commands, commands.length, "; ")}`;
}

/** The names are from the user's own checkout, so a pull request never has this text. */
export function notCopiedText({ count, paths }: { readonly count: number; readonly paths: readonly string[] }): string {
  return `Your checkout has ignored files that the worktree lacks: ${listText(paths, count, ", ")}.`;
}
