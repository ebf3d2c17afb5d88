/**
 * Moves durable consumers back after their stream has lost its newest messages. `plan.ts` decides which, and how far.
 *
 * Invariants
 * 1. A rewind is saved in KV until it has been applied, so it survives a crash. Repeating it only redelivers messages.
 * 2. The consumer API has no compare-and-set, so instances take turns under a lease, renewed before each rewind.
 * 3. A repair never leaves behind a retired actor's consumer. Retirement deletes the read list first and the consumers
 *    second, so a repair checks the read list after recreating a consumer, and deletes the consumer if the list is
 *    gone.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { type LeaseHolder, takeLease } from "../../../shared/core/broker/leases/lease.ts";
import { pendingRewindKey, recordRollback } from "../../../shared/core/broker/storage/rollback.ts";
import { deleteConsumer, ensureConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { inboxConsumer, inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import type { SpaceContext } from "../context.ts";
import { Rewind, consumedStreams, planRewinds } from "./plan.ts";

export type RepairDeps = Pick<SpaceContext, "space" | "store" | "names" | "subjects" | "writer"> & {
  readonly claimant: LeaseHolder;
  /** Opens a connection that can delete only this lifecycle's resources. An open space needs none. */
  readonly cleaner?: (target: Caller) => Promise<Connection>;
  readonly onRewind: (rewind: Rewind) => void;
};

/** `validAtMs` is a broker time before the messages were lost. Returns false if the lease is busy or is lost. */
export async function repairConsumers(deps: RepairDeps, validAtMs: number): Promise<boolean> {
  const { space, store, writer } = deps;
  const leases = bucketOf(deps, "leases");
  const lease = await takeLease(store, { space, service: "provisioner", duty: "rewind" }, deps.claimant);
  if (lease.kind === "busy") return false;
  try {
    const plans = await Promise.all(consumedStreams(deps).map((stream) => planRewinds(deps, stream, validAtMs)));
    for (const rewind of plans.flat()) {
      await leases.update(pendingRewindKey(rewind.consumer), (stored) => ({
        ...rewind,
        to: Math.min(rewind.to, Rewind.safeParse(stored).data?.to ?? Infinity),
      }));
    }
    for await (const row of leases.rows({ filter: pendingRewindKey("*"), limit: 100, via: "leader" })) {
      // A KV delete marker, left by a rewind that has been applied.
      if (row.kind === "marker") continue;
      if (!(await lease.hold.renew())) return false;
      const rewind = Rewind.parse(parseJson(row.data));
      await apply(deps, rewind);
      await recordRollback(writer, space, rewind, "provisioner");
      deps.onRewind(rewind);
      await leases.delete(row.key, { ifRevision: row.seq });
    }
    return true;
  } finally {
    await lease.hold.release();
  }
}

async function apply(deps: RepairDeps, { stream, consumer, to }: Rewind): Promise<void> {
  const { space, store, names, writer } = deps;
  const seq = to + 1;
  const state = await durableState(store, stream, consumer);
  // A consumer cannot be reset below its start sequence, which is fixed. In that case an inbox is recreated instead.
  const canReset = state !== undefined && Number(state.config["opt_start_seq"] ?? 1) <= seq;
  if (canReset) {
    await writer.effect(() => apiRequest(store, jsApi.consumerReset(stream, consumer), `reset ${consumer}`, { seq }));
  }
  const lifecycle = inboxOwnerOf(consumer);
  if (lifecycle === undefined) return;
  const isRetired = async (): Promise<boolean> =>
    (await bucketOf(deps, "acl").get(ledgerKey.acl(lifecycle.principal, lifecycle.uid)))?.deleted === true;
  const remove = async (): Promise<void> => {
    const cleaner = await deps.cleaner?.(lifecycle);
    try {
      await writer.effect(() => deleteConsumer(cleaner?.nc ?? store, stream, consumer));
    } finally {
      await cleaner?.drain();
    }
  };
  if (!canReset && !(await isRetired())) {
    if (state !== undefined) await remove();
    const spec = inboxConsumer(space, lifecycle, stream === names.dm ? "dm" : "dlv", seq);
    await writer.effect(() => ensureConsumer(store, spec));
  }
  if (await isRetired()) await remove();
}
