/**
 * Leaves the serving gateway stopped in a new state directory, until a command needs it.
 *
 * Invariant: the standby file is created only with the state directory, and is removed before the gateway first starts
 * or a backup is restored. While it exists, no space can have a published service.
 */
import { existsSync, rmSync, watch, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repeat } from "../../shared/core/async/retry.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import type { Report } from "./events.ts";
import { userDaemonSettings } from "./settings.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";

export const GATEWAY = "serving";
const RETRY = { baseMs: 1000, capMs: 15_000 };

/** Call it before anything creates the broker's folder. */
export function standByIfNew(state: string): void {
  if (!existsSync(join(state, "broker"))) writeFileSync(launcherPaths(state).servingStandby, "", { mode: 0o600 });
}

export function isOnStandby(state: string): boolean {
  return existsSync(launcherPaths(state).servingStandby) && Object.keys(userDaemonSettings(GATEWAY)).length === 0;
}

/** A running launcher starts the gateway now, and later ones start it with the other daemons. */
export function endStandby(state: string): void {
  rmSync(launcherPaths(state).servingStandby, { force: true });
}

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

/** Calls `start` after `endStandby`, until it succeeds. `onAttempt` follows each call, so that a failure shows. */
export async function startWhenNeeded(
  { state, report, signal }: Options,
  start: () => Promise<void>,
  onAttempt: () => void,
): Promise<void> {
  await untilStandbyEnds(state, signal);
  const onError = (thrown: unknown): void => {
    const { message, next = "run cotal doctor" } = toCotalError(thrown);
    report({ kind: "warning", message, next });
  };
  await repeat({ delay: RETRY, signal, onError }, async () => {
    endStandby(state);
    await start().finally(onAttempt);
    return "done";
  });
}

/** Resolves when `endStandby` is called or the signal aborts, or at once if the file cannot be watched. */
async function untilStandbyEnds(state: string, signal: AbortSignal): Promise<void> {
  const { run, servingStandby } = launcherPaths(state);
  await new Promise<void>((resolve, reject) => {
    const check = (): void => {
      if (!existsSync(servingStandby)) watcher.close();
    };
    const watcher = watch(run, { signal, persistent: false }, check).on("close", resolve).on("error", reject);
    check();
  }).catch(() => undefined);
}
