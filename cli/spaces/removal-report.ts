/** Describes what removing a space would end, and which unlanded work it would leave behind. */
import { existsSync } from "node:fs";
import { startTrust } from "../../launcher/processes/trust-program.ts";
import { openTriggers, storedWork } from "../../launcher/stack/open-work.ts";
import { storedWorktrees } from "../../launcher/state/manager-data.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { isBeingRemoved } from "../../shared/identity/keys/folder.ts";
import type { OpenWork } from "../../shared/spaces/contract/open-work.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine, plural } from "../core/output/text.ts";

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
    if (work.length === 0) out.lines(`Space ${space} has no agents, unfinished runs or other open work.`);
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
    if (worktrees.length > 0) out.lines("Work that may not have landed. These branches and directories are kept:");
    for (const { branch, repository, run, path: recorded } of worktrees) {
      const path = existsSync(recorded) ? recorded : undefined;
      const lines = [`  ${oneLine(branch)} in ${oneLine(repository)}`, ...(path ? [`    ${oneLine(path)}`] : [])];
      out.item({ kind: "unlanded-work", branch, repository, run, path }, ...lines);
    }
  } catch (thrown) {
    warnOfUnknown(out, "unlanded work", thrown);
  }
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
