/**
 * The migrations of a manager's data directory. Its version is in the file `data-version` there, so a backup includes it.
 *
 * Invariants
 * 1. They run while the manager holds the directory's lock, before it starts or adopts an agent.
 * 2. They change no file that a runner writes, because a runner can outlive its manager.
 * 3. They change nothing outside the directory. Other managers may use the same workspace, and the journals of runs and the
 *    conversations of agents contain its paths.
 */
import { statSync } from "node:fs";
import { join } from "node:path";
import { type VersionedStore, assertNotNewer, migrate } from "../../../shared/daemon/migrations/migrate.ts";
import { versionInFile } from "../../../shared/daemon/migrations/version-file.ts";
import { unifyAgentRecords } from "./agent-records.ts";
import type { ManagerMigration, MigrationContext } from "./context.ts";
import { removeInvalidPersonaFields } from "./persona-fields.ts";
import { removeTeardownAnswer } from "./teardown-answer.ts";

/** Add new ones at the end, and raise the number in `version.ts`. */
export const MANAGER_MIGRATIONS: readonly ManagerMigration[] = [
  unifyAgentRecords,
  removeInvalidPersonaFields,
  removeTeardownAnswer,
];

const versionFile = (data: string): string => join(data, "data-version");
const storeOf = (data: string): { readonly readVersion: () => number } & VersionedStore =>
  versionInFile(`the manager's data directory ${data}`, versionFile(data));

/** Throws `failed-precondition` if the data is newer than this program. */
export function assertDataNotNewer(data: string): void {
  const { name, readVersion } = storeOf(data);
  assertNotNewer(name, readVersion(), MANAGER_MIGRATIONS.length);
}

export async function migrateManagerData(context: MigrationContext): Promise<void> {
  const { data, log } = context;
  assertDataNotNewer(data);
  const store = storeOf(data);
  if (wasRestored(data)) await store.writeVersion(0);
  await migrate(store, MANAGER_MIGRATIONS, context, log);
}

/**
 * A backup without a version can be unpacked over a directory that has one. That replaces the file `instance`, which is
 * otherwise written only once, before the version. A false alarm only repeats migrations that find nothing to convert.
 */
function wasRestored(data: string): boolean {
  const instance = statSync(join(data, "instance"), { throwIfNoEntry: false });
  const version = statSync(versionFile(data), { throwIfNoEntry: false });
  return instance !== undefined && version !== undefined && instance.ctimeMs > version.mtimeMs;
}
