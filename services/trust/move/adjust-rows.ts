/** Updates the few rows that describe the streams themselves, which have a new replica count and creation time. */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { leaseKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { anycastKey, epochToken, parseAnycastKey } from "../../../shared/messaging/contract/anycast.ts";
import { SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";

export const REPLICAS = 3;

const AnyRow = z.looseObject({});

type Store = { readonly store: NatsConnection; readonly space: string };

/** `queueCreated` is the creation time of the original queue of role requests. Safe to repeat. */
export async function adjustRows(store: Store, queueCreated: string): Promise<void> {
  await bucketOf(store, "channels").update(SPACE_KEY, (settings) =>
    settings === undefined ? undefined : { ...AnyRow.parse(settings), replicas: REPLICAS },
  );
  await copyTakes(store, queueCreated);
  await rewriteSavedMarkers(store);
}

/** The key of a take has the queue's creation time. Without this, a request in progress would be shown as waiting. */
async function copyTakes({ store, space }: Store, queueCreated: string): Promise<void> {
  const { task } = spaceNames(space);
  const { created } = await streamState(store, task);
  const takes = bucketOf({ store, space }, "anycast");
  for (const { key, value } of await takes.list(`r.${epochToken(queueCreated)}.*`, AnyRow)) {
    const seq = parseAnycastKey(key)?.seq;
    const isQueued = seq !== undefined && (await leaderGet(store, task, seq)) !== undefined;
    if (isQueued) await takes.tryCreate(anycastKey(created, seq), value);
  }
}

/** The delivery service ignores a saved fan-out position that is older than its stream, and would copy old posts again. */
async function rewriteSavedMarkers(store: Store): Promise<void> {
  const leases = bucketOf(store, "leases");
  for (const { key, value, revision } of await leases.list(`${leaseKey("delivery", "marker")}.*`, AnyRow))
    await leases.put(key, value, { ifRevision: revision });
}
