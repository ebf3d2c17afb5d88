/**
 * Records when each local space was last used, as the time of the file `run/used-NAME`. The launcher watches these
 * files, so recording a use also asks it to wake the space (`launcher/stack/sleep.ts`).
 */
import { existsSync, statSync, writeFileSync } from "node:fs";
import { trustPaths } from "../identity/keys/folder.ts";
import { launcherPaths } from "./state-folder.ts";

/** Long enough that someone at work rarely waits for a space to wake. */
export const SLEEP_AFTER_MS = 15 * 60_000;

/** Does nothing unless `cotal up` runs the space from this state directory. Throws if the file cannot be written. */
export function recordUse(state: string, space: string): void {
  const { savedSettings, used } = launcherPaths(state);
  if (existsSync(savedSettings) && existsSync(trustPaths(state).spaceTrust(space)))
    writeFileSync(used(space), "", { mode: 0o600 });
}

/** In epoch milliseconds. Undefined if no use is recorded. */
export function lastUsedAt(state: string, space: string): number | undefined {
  return statSync(launcherPaths(state).used(space), { throwIfNoEntry: false })?.mtimeMs;
}

/** False if no use is recorded. */
export function isUnused(state: string, space: string): boolean {
  return Date.now() - (lastUsedAt(state, space) ?? Infinity) >= SLEEP_AFTER_MS;
}
