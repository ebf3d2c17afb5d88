/** Saves a space's data versions in a backup, and decides which migrations the restored space still needs. */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Manifest, hasFile } from "../../../shared/backup/format.ts";
import { assertNotNewer } from "../../../shared/daemon/migrations/migrate.ts";
import { assertLedgerNotNewer, assertSpaceNotNewer } from "../../../shared/daemon/migrations/space-version.ts";
import { DATA_VERSIONS } from "../../../shared/daemon/migrations/versions.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { LEDGER_VERSION_KEY } from "../../../shared/spaces/rows.ts";
import { WORKFLOWS_FILE } from "../workflows.ts";

/** Call it before reading any data. It throws for a newer space, parts of which this version would not save. */
export async function dataVersionsOf(nc: NatsConnection, name: string): Promise<Pick<Manifest, "dataVersions">> {
  const [space, ledger] = await Promise.all([assertSpaceNotNewer(nc, name), assertLedgerNotNewer(nc, name)]);
  return space === 0 && ledger === 0 ? {} : { dataVersions: { space, ledger } };
}

export function assertBackupNotNewer({ dataVersions }: Manifest): void {
  assertNotNewer("this backup", dataVersions?.space ?? 0, DATA_VERSIONS.space);
  assertNotNewer("the ledger in this backup", dataVersions?.ledger ?? 0, DATA_VERSIONS.ledger);
}

/**
 * The ledger's first migration widens a grant, so it must not run again after the user has narrowed that. Every release
 * that saves workflows, which is 0.2.0 and later, has been past that step.
 */
export async function restoreLedgerVersion(ledger: LedgerStore, manifest: Manifest): Promise<void> {
  const version = Math.max(manifest.dataVersions?.ledger ?? 0, hasFile(manifest, WORKFLOWS_FILE) ? 1 : 0);
  await ledger.create("auth", LEDGER_VERSION_KEY, { version });
}
