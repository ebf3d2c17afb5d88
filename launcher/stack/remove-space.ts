/**
 * Removes a space from a state directory and from its running broker.
 *
 * Invariants
 * 1. The trust program begins by renaming the space's trust folder (`services/trust/removal.ts`). That folder is
 *    deleted last, so an interrupted removal is recognised, and repeating it completes it.
 * 2. No repository, branch or worktree is deleted, not even the manager's clone in the state directory.
 */
import { existsSync, rmSync } from "node:fs";
import { basename, dirname } from "node:path";
import { retry } from "../../shared/core/async/retry.ts";
import { tryLock } from "../../shared/core/keys/file-lock.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { TrustCommand, runTrust } from "../processes/trust-program.ts";
import { removeEntries, removeManagerData } from "../state/manager-data.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { stopRemainingAgents } from "./managed-agents.ts";
import { webhookPaths } from "./notifier.ts";
import { variablesFile } from "../../shared/local/space-variables.ts";

const NOTIFIER_WAIT_MS = 10_000;

/** Returns the manager's clone, if it kept one. With `keepsProject`, a new space of that name has the same project. */
export async function removeLocalSpace(
  { state, space, server }: { readonly state: string; readonly space: string; readonly server: string },
  { keepsProject = false } = {},
): Promise<string[]> {
  await runTrust(TrustCommand.Remove, { state, space, server });
  const clones = await removeManagerData(launcherPaths(state).managed(space), () =>
    stopRemainingAgents(state, [space]),
  );
  await waitForNotifier(state, space);
  removeSpaceFiles(state, space, keepsProject ? [launcherPaths(state).project(space)] : []);
  return clones;
}

/** The notifier writes to the space's folder until it has noticed the removal. */
async function waitForNotifier(state: string, space: string): Promise<void> {
  const { notifierLock } = webhookPaths({ state, space });
  if (!existsSync(notifierLock)) return;
  const release = await retry({ until: Boolean, delay: 50, timeoutMs: NOTIFIER_WAIT_MS }, () => tryLock(notifierLock));
  release?.();
}

/** Deletes the space's files, except those of its managers and the `kept` entries of its folder. */
export function removeSpaceFiles(state: string, space: string, kept: readonly string[] = []): void {
  const { exchangeFile, used, published, managed, remoteManager } = launcherPaths(state);
  const removing = trustPaths(state).removing(space);
  // `cotal manager` may use these for a space of the same name on another machine.
  const remoteManagers = dirname(remoteManager(space, "NAME"));
  for (const file of [exchangeFile(space), used(space), published(space), variablesFile(state, space)])
    rmSync(file, { force: true });
  const keptNames = [...kept, managed(space), remoteManagers].map((path) => basename(path));
  removeEntries(trustPaths(state).space(space), [...keptNames, basename(removing)]);
  removeEntries(trustPaths(state).space(space), keptNames);
}
