/**
 * Converts a store's data to the form that this program reads. Each store has a list of migrations, and records its
 * **data version**: how many of them have finished. Data without that record has version 0.
 *
 * Invariants
 * 1. A list only grows at its end, because a migration's position is its number.
 * 2. The version is stored after each migration. A process that dies first repeats that migration, so each must be safe to
 *    repeat from any point, and to run on data that already has the new form.
 * 3. A program refuses data with a higher version than its list reaches, before it changes anything.
 */
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { Log } from "../process/log.ts";

export type Migration<Context> = {
  /** Shown in the log, such as "Record the streams". */
  readonly title: string;
  /** Calls `onItem` after each row or file that it has examined, so that a long migration shows its progress. */
  readonly run: (context: Context, onItem: () => void) => Promise<void> | void;
};

export type VersionedStore = {
  /** Shown in the log and in errors, such as "the space main". */
  readonly name: string;
  readonly readVersion: () => Promise<number> | number;
  readonly writeVersion: (version: number) => Promise<void> | void;
};

const PROGRESS_INTERVAL_MS = 5000;

/** Runs the migrations that the store has not had, in order. */
export async function migrate<Context>(
  store: VersionedStore,
  migrations: readonly Migration<Context>[],
  context: Context,
  log: Pick<Log, "info">,
): Promise<void> {
  const stored = await store.readVersion();
  assertNotNewer(store.name, stored, migrations.length);
  for (const [index, { title, run }] of migrations.entries()) {
    const version = index + 1;
    if (version <= stored) continue;
    const fields = { store: store.name, version, of: migrations.length, migration: title };
    let items = 0;
    let loggedAt = Date.now();
    await run(context, () => {
      items += 1;
      if (Date.now() - loggedAt < PROGRESS_INTERVAL_MS) return;
      loggedAt = Date.now();
      log.info("Still migrating stored data", { ...fields, items });
    });
    await store.writeVersion(version);
    // A new store has nothing to convert, and its first start should not look like an upgrade.
    if (items > 0) log.info("Migrated stored data", { ...fields, items });
  }
}

export function assertNotNewer(store: string, stored: number, known: number): void {
  if (stored <= known) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${store} has data version ${stored}, but this version of Cotal reads only up to ${known}`,
    "install the newer version again, or restore a backup from before the upgrade",
  );
}
