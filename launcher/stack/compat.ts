/** Handles a state directory that the launcher of an earlier release has used, or still uses. */
import { existsSync } from "node:fs";
import { lastUsedAt, recordUse } from "../../shared/local/space-use.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import { launcherPaths, readSavedSettings } from "../../shared/local/state-folder.ts";

/** Off Linux, the launcher of 0.3.0 or earlier holds no lock, so only its record shows that it runs. */
export const mayRunWithoutLock = (state: string): boolean => runningStack(state) !== undefined;

/** Releases up to 0.4.0 recorded no use of a space, so one without that record may have been used a minute ago. */
export function assumeRecentUse(state: string, space: string): void {
  if (lastUsedAt(state, space) === undefined) recordUse(state, space);
}

/** Releases up to 0.4.0 serve every space, and so may have given work to one that is marked as asleep. */
export const mayHaveServedSleepingSpaces = (state: string): boolean => readSavedSettings(state)?.tracksSleep !== true;

/**
 * Releases up to 0.2.0 start the serving gateway without removing its standby file.
 * Tested in test/launcher/unit/standby.test.ts.
 */
export function hasGatewayRun(state: string): boolean {
  const { servingPort, log } = launcherPaths(state);
  return existsSync(servingPort) || existsSync(log("serving"));
}
