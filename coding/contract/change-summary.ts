/** Describes a change for the person who is asked about it. */
import { printable } from "./printable.ts";
import type { Change } from "./workspace.ts";

const MAX_FILES = 20;

const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

export function describeChange(change: Change): string {
  const { base, commit, branch, files, moreFiles, added, removed, behind, shownByRun, ignored = [] } = change;
  const total = files.length + moreFiles;
  const listed = files.slice(0, MAX_FILES);
  const caveat = change.evidence?.tests === undefined ? ", although tests in the worktree can use them" : "";
  return [
    `${plural(total, "file")} changed, +${added} -${removed}, on ${printable(branch)}`,
    ...listed.map((file) => `  ${printable(file)}`),
    ...(total > listed.length ? [`  and ${total - listed.length} more`] : []),
    ...(ignored.length > 0 ? [`Left out because Git ignores them${caveat}:`] : []),
    ...ignored.slice(0, MAX_FILES).map((file) => `  ${printable(file)}`),
    ...(ignored.length > MAX_FILES ? ["  and more"] : []),
    ...(behind > 0 ? [`It is ${plural(behind, "commit")} behind the branch that it started from.`] : []),
    `Read it with: ${shownByRun === undefined ? `git diff ${base} ${commit}` : `cotal run diff ${shownByRun}`}`,
  ].join("\n");
}
