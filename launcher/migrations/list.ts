/** The migrations of the launcher's own files in a state directory. The trust program migrates the key folders. */
import { existsSync, rmSync } from "node:fs";
import type { Migration } from "../../shared/daemon/migrations/migrate.ts";
import { knownSpaces, launcherPaths, readSavedSettings } from "../../shared/local/state-folder.ts";

/** Each gets the path of the state directory. */
export const STATE_MIGRATIONS: readonly Migration<string>[] = [
  { title: "End the standby of a gateway that has run", run: endStaleStandby },
  { title: "Examine sleeping spaces again", run: forgetStaleSleep },
];

/** Releases up to 0.2.0 start the serving gateway without removing its standby file. */
function endStaleStandby(state: string): void {
  const { servingPort, servingStandby, log } = launcherPaths(state);
  if (existsSync(servingPort) || existsSync(log("serving"))) rmSync(servingStandby, { force: true });
}

/** Releases up to 0.4.0 serve every space, and so may have given work to one that is marked as asleep. */
function forgetStaleSleep(state: string): void {
  if (readSavedSettings(state)?.["tracksSleep"] === true) return;
  for (const space of knownSpaces(state)) rmSync(launcherPaths(state).asleep(space), { force: true });
}
