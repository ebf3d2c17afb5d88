/**
 * The data versions of a space. The provisioner migrates the space, and the primary auth service its ledger. A restored space
 * starts at version 0, so its migrations also run on an old backup.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type BucketContext, bucketOf } from "../../core/broker/storage/bucket.ts";
import { isUnreachable } from "../../core/contract/errors.ts";
import { LEDGER_VERSION_KEY, SPACE_VERSION_KEY, VersionRow } from "../../spaces/rows.ts";
import type { SpaceHooks } from "../spaces.ts";
import { waitFor } from "../wait.ts";
import { type VersionedStore, assertNotNewer } from "./migrate.ts";
import { DATA_VERSIONS } from "./versions.ts";

export function spaceVersion(context: BucketContext & { readonly space: string }): VersionedStore {
  const records = bucketOf(context, "records");
  return {
    name: `the space ${context.space}`,
    readVersion: async () => (await records.read(SPACE_VERSION_KEY, VersionRow))?.value.version ?? 0,
    writeVersion: async (version) => {
      // Another provisioner may be further ahead.
      await records.update(SPACE_VERSION_KEY, (stored) =>
        stored !== undefined && VersionRow.parse(stored).version >= version ? undefined : { version },
      );
    },
  };
}

/** Throws if a newer version of Cotal has migrated the ledger. Otherwise returns its data version. */
export async function assertLedgerNotNewer(store: NatsConnection, space: string): Promise<number> {
  const version = (await bucketOf({ store, space }, "auth").read(LEDGER_VERSION_KEY, VersionRow))?.value.version ?? 0;
  assertNotNewer(`the ledger of space ${space}`, version, DATA_VERSIONS.ledger);
  return version;
}

/** Throws if a newer version of Cotal has migrated the space. Otherwise returns its data version. */
export async function assertSpaceNotNewer(store: NatsConnection, space: string): Promise<number> {
  const { name, readVersion } = spaceVersion({ store, space });
  const version = await readVersion();
  assertNotNewer(name, version, DATA_VERSIONS.space);
  return version;
}

/** Daemons call this before they use the space's data, so that they see only its current form. */
export async function waitForMigrations(
  store: NatsConnection,
  hooks: Pick<SpaceHooks, "space" | "signal" | "waiting">,
): Promise<void> {
  const wait = {
    problem: `the data of space ${hooks.space} has not been migrated yet`,
    next: "run a provisioner of this version, whose log shows the progress; this is retried automatically",
    retryIf: isUnreachable,
  };
  await waitFor(hooks, wait, async () => {
    const version = await assertSpaceNotNewer(store, hooks.space);
    return version === DATA_VERSIONS.space ? version : undefined;
  });
}
