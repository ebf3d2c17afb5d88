/**
 * Answers a `lease` call for new items, so that a repeated call gets the same leases from any provisioner (§13.5).
 *
 * Invariants
 * 1. A call's items are stored before any of them is leased, and the first row wins. A provisioner that loses returns
 *    its own items to the queue, which costs them no attempt.
 * 2. Any provisioner can lease the stored items, so a repeat completes a call whose provisioner died.
 * 3. A call that finds no item stores nothing, so idle workers cause no writes.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { shortAckSubject } from "../../../shared/core/contract/ack-subject.ts";
import { nakBody } from "../../../shared/core/contract/broker-subjects.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import type { TakeAnswer, TakeArgs } from "../../../shared/pools/contract/commands.ts";
import { LeaseCallRow } from "../../../shared/pools/rows.ts";
import { type DeliveredItem, type WorkerCall, grantLease } from "./leases.ts";
import { pullItems, readDepth } from "./queue.ts";

/** `callKey` is the same in a call and its repeats. */
export async function leaseItems(call: WorkerCall, args: TakeArgs, callKey: string): Promise<TakeAnswer> {
  const items = await itemsOfCall(call, args, callKey);
  // An item that fails is redelivered, and must not cost the worker the other leases.
  const { onFault } = call.pool.journal.hooks;
  const leases = await Promise.all(items.map((item) => grantLease(call, item, callKey).catch(onFault)));
  return { leases: leases.filter((lease) => lease !== undefined), leaseMs: call.settings.leaseMs };
}

async function itemsOfCall(call: WorkerCall, args: TakeArgs, callKey: string): Promise<DeliveredItem[]> {
  const { pool, worker, settings } = call;
  const { store } = pool.journal;
  const records = bucketOf(pool.journal, "records");
  const key = recordKey("leasecall", { ...pool.ref, uid: worker.lifecycleUid, id: callKey });
  // The depth is not needed, but reading it throws if the consumer's settings were changed.
  const [earlier] = await Promise.all([records.read(key, LeaseCallRow), readDepth(store, pool.consumer)]);
  if (earlier !== undefined) return queuedItems(call, earlier.value);

  const pulled = (await pullItems(store, pool.consumer, args)).map(({ subject, data, reply = "" }) => ({
    subject,
    data,
    ackSubject: shortAckSubject(reply),
  }));
  if (pulled.length > 0) {
    const items = pulled.map(({ subject, ackSubject }) => ({ item: pool.subjects.keyOf(subject), ackSubject }));
    const row: LeaseCallRow = { v: 1, items };
    const ttlSeconds = Math.ceil(settings.leaseMs / 1000);
    if ((await records.tryPut(key, row, { ifRevision: undefined, ttlSeconds })) !== undefined) return pulled;
    for (const { ackSubject } of pulled) store.publish(ackSubject, nakBody(0));
  }
  // The same call may have been answered elsewhere during the pull.
  const concurrent = await records.read(key, LeaseCallRow);
  return concurrent === undefined ? [] : queuedItems(call, concurrent.value);
}

/** Leaves out the items that have left the queue, because they have ended. */
async function queuedItems({ pool }: WorkerCall, { items }: LeaseCallRow): Promise<DeliveredItem[]> {
  const found = await Promise.all(
    items.map(async ({ item, ackSubject }) => {
      const entry = await pool.readEntry(item);
      return entry === undefined ? [] : [{ subject: entry.subject, data: entry.data, ackSubject }];
    }),
  );
  return found.flat();
}
