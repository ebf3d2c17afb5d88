/**
 * Removes a retired lifecycle's durables for direct messages (`dm`) and copies of posts (`dlv`), and its
 * read list (§13.1).
 *
 * Deletions use the `cleaner` connection, whose credential is limited to this lifecycle. Reads use `store`.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../core/broker/storage/bucket.ts";
import { dlvDurable, dmDurable, spaceNames } from "../../core/contract/names.ts";
import type { Principal } from "../../core/contract/principals.ts";
import { ledgerKey } from "../../identity/rows/ledger.ts";
import { deleteConsumer, streamState } from "../../core/broker/streams/ensure.ts";
import type { Writer } from "../../core/broker/storage/write.ts";

export type RetiredLifecycle = { readonly space: string; readonly principal: Principal; readonly uid: string };

/** Idempotent. `effect` wraps each step so that tests can simulate a crash before or after it. */
export async function removeLifecycleResources(
  store: NatsConnection,
  cleaner: NatsConnection,
  { effect }: Pick<Writer, "effect">,
  { space, principal, uid }: RetiredLifecycle,
): Promise<void> {
  const { dm, dlv } = spaceNames(space);
  // Delete the read list first. While it exists, the repair that follows a stream rollback may recreate a durable.
  await effect(() => removeReadList(store, cleaner, { space, principal, uid }));
  await effect(() => deleteConsumer(cleaner, dm, dmDurable(principal, uid)));
  await effect(() => deleteConsumer(cleaner, dlv, dlvDurable(principal, uid)));
}

/** Writes a delete marker by compare-and-set, unless the row is already deleted. */
export async function removeReadList(
  store: NatsConnection,
  cleaner: NatsConnection,
  { space, principal, uid }: RetiredLifecycle,
): Promise<void> {
  const key = ledgerKey.acl(principal, uid);
  const row = await bucketOf({ store, space }, "acl").get(key);
  if (row?.deleted === false)
    await bucketOf({ store: cleaner, space }, "acl").delete(key, { ifRevision: row.revision });
}

/** Returns the last sequence of each message stream. */
export async function frontiersOf(nc: NatsConnection, space: string): Promise<Readonly<Record<string, number>>> {
  const { chat, dm, dlv, task } = spaceNames(space);
  const last = async (stream: string) => [stream, (await streamState(nc, stream)).lastSeq] as const;
  return Object.fromEntries(await Promise.all([chat, dm, dlv, task].map(last)));
}
