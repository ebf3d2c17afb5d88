/** Describes what removing a space would end, and which unlanded work it would leave behind. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { startTrust } from "../../launcher/processes/trust-program.ts";
import { openTriggers, storedWork } from "../../launcher/stack/open-work.ts";
import { type StoredWorktree, storedWorktrees } from "../../launcher/state/manager-data.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { isBeingRemoved } from "../../shared/identity/keys/folder.ts";
import type { OpenWork } from "../../shared/spaces/contract/open-work.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine, plural } from "../core/output/text.ts";
import { NO_SUCH_REVISION, runGit } from "../core/git.ts";

const NOUNS: Readonly<Record<OpenWork["kind"], string>> = {
  agent: "agent",
  run: "unfinished run",
  schedule: "schedule",
  trigger: "trigger",
  approval: "open approval",
  action: "pending action",
  service: "service",
  manager: "remote manager",
};

type Location = { readonly state: string; readonly space: string; readonly server: string };

/** `operatorState` has the space's triggers. In a container, that is not the directory with the keys. */
export async function printOpenWork(out: Output, { state, space, server }: Location, operatorState = state) {
  if (isBeingRemoved(state, space)) return out.note(`An earlier removal of space ${space} was interrupted.`);
  const trust = startTrust();
  try {
    const work = [...(await storedWork(trust, state, space, server)), ...openTriggers(operatorState, space)];
    if (work.length === 0) out.lines(`Nothing is running or waiting in space ${space}.`);
    for (const { kind, count, names } of work) {
      const more = count > names.length ? [`  and ${count - names.length} more`] : [];
      const listed = names.map((name) => `  ${oneLine(name)}`);
      out.item(
        { kind: "open-work", space, work: kind, count, names },
        `${plural(count, NOUNS[kind])}:`,
        ...listed,
        ...more,
      );
    }
  } catch (thrown) {
    warnOfUnknown(out, "agents, unfinished runs or other open work", thrown);
  } finally {
    await trust.close();
  }
}

/** `data` is a manager's data directory for the space. */
export function printUnlandedWork(out: Output, data: string): void {
  try {
    const worktrees = storedWorktrees(data);
    const withBranch = worktrees.filter((each) => mayHaveBranch(out, each));
    const onlyFiles = worktrees.filter((each) => !withBranch.includes(each) && existsSync(each.path));

    if (withBranch.length > 0) out.lines("Work that may not have landed. These branches and directories are kept:");
    for (const { branch, repository, run, path: recorded } of withBranch) {
      const path = existsSync(recorded) ? recorded : undefined;
      const lines = [`  ${oneLine(branch)} in ${oneLine(repository)}`, ...(path ? [`    ${oneLine(path)}`] : [])];
      out.item({ kind: "unlanded-work", branch, repository, run, path }, ...lines);
    }
    if (onlyFiles.length > 0)
      out.lines("Work whose branch or repository is gone. These directories are kept, and may be its only copy:");
    for (const { repository, run, path } of onlyFiles)
      out.item({ kind: "unlanded-work", repository, run, path }, `  ${oneLine(path)}`);
  } catch (thrown) {
    warnOfUnknown(out, "unlanded work", thrown);
  }
}

/** False if the user has deleted the branch, or has deleted or moved its repository. Warns if Git cannot tell. */
function mayHaveBranch(out: Output, { repository, branch }: StoredWorktree): boolean {
  // The directory of a manager's clone has no `.git`.
  if (![".git", "HEAD"].some((name) => existsSync(join(repository, name)))) return false;
  const args = ["rev-parse", "--quiet", "--verify", `refs/heads/${branch}`];
  const { status } = runGit(repository, args);
  if (status !== 0 && status !== NO_SUCH_REVISION) {
    const message = `cannot tell whether the branch ${branch} still exists: Git cannot read ${repository}`;
    out.item({ kind: "unknown-work", message }, oneLine(`Warning: ${message}`));
  }
  return status !== NO_SUCH_REVISION;
}

/** A damaged space can still be removed, but must not look as if it had no work. */
function warnOfUnknown(out: Output, work: string, thrown: unknown): void {
  const message = `cannot tell whether the space has ${work}: ${toCotalError(thrown).message}`;
  out.item({ kind: "unknown-work", message }, oneLine(`Warning: ${message}`));
}

export function printKeptClones(out: Output, clones: readonly string[]): void {
  for (const path of clones)
    out.item({ kind: "kept-clone", path }, `Kept the manager's clone, with its branches: ${path}`);
}
