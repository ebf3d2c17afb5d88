/**
 * Brings a state directory to this version's data format. Call it while holding the launcher lock, before any child starts.
 *
 * Invariants
 * 1. The backup is complete and on disk before the new format is recorded, and nothing is migrated before that. So a start
 *    that was killed either makes the backup again from unchanged data, or has one.
 * 2. The backup has every space, so it also covers the migrations that the daemons run when they next open one.
 */
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { assertNotNewer, migrate } from "../../shared/daemon/migrations/migrate.ts";
import { versionInFile } from "../../shared/daemon/migrations/version-file.ts";
import { DATA_FORMAT } from "../../shared/daemon/migrations/versions.ts";
import { launcherPaths, readSavedSettings, writeSavedSettings } from "../../shared/local/state-folder.ts";
import type { Report } from "../stack/events.ts";
import { backUpState } from "./backup.ts";
import { STATE_MIGRATIONS } from "./list.ts";

export type UpgradeOptions = {
  readonly state: string;
  /** Default: true. */
  readonly backup?: boolean | undefined;
  readonly report: Report;
  readonly signal: AbortSignal;
};

const versionOf = (state: string) => versionInFile(`the state directory ${state}`, launcherPaths(state).dataVersion);

export async function upgradeState({ state, backup = true, report, signal }: UpgradeOptions): Promise<void> {
  assertStateNotNewer(state);
  const saved = readSavedSettings(state);
  if (saved !== undefined && saved.format < DATA_FORMAT) {
    if (backup) report({ kind: "backed-up", folder: await backUpState(state, report, signal) });
    writeSavedSettings(state, { ...saved, format: DATA_FORMAT });
  }
  // These migrations remove a few files, so there is no progress to show.
  await migrate(versionOf(state), STATE_MIGRATIONS, state, { info: () => undefined });
}

/** Refuses at once what each daemon would otherwise refuse after the broker has started. */
export function assertStateNotNewer(state: string): void {
  const { name, readVersion } = versionOf(state);
  assertNotNewer(name, readVersion(), STATE_MIGRATIONS.length);
  const format = readSavedSettings(state)?.format ?? 0;
  if (format <= DATA_FORMAT) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the state directory ${state} has data format ${format}, but this version of Cotal reads only up to ${DATA_FORMAT}`,
    `install the newer version again, or go back to the copy in ${launcherPaths(state).backups}`,
  );
}
