/**
 * The `watch` read: one page of an endpoint's changed records or of its events (§13.5).
 *
 * Invariants
 * 1. The caller's capabilities are read for every page, and again after waiting.
 * 2. A changed record is returned with its current spec and status, so a slow watcher never applies a partial update.
 * 3. An event's publisher and name come from its subject. Malformed and oversized events are skipped.
 */
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { StoredEntry, StreamPosition } from "../../../shared/core/broker/storage/leader.ts";
import { waitForEntry } from "../../../shared/core/broker/storage/long-poll.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import {
  MAX_RECORD_BYTES,
  type RecordChange,
  type WatchAnswer,
  type WatchArgs,
  type WatchedEvent,
} from "../../../shared/endpoints/contract/records.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { hasProvenance } from "../../../shared/core/contract/headers.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { SERVE_CAPABILITY, containsCapability } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { EndpointEvent } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { parseDataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { parseEventTopic } from "../../../shared/endpoints/contract/wire/topics.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import { INSTANCE_KIND, endpointRecordFilter, recordIdOf } from "../../../shared/endpoints/rows/records.ts";
import { eventFilter } from "../../../shared/endpoints/contract/events.ts";
import { isStorable } from "../../../shared/endpoints/contract/storable.ts";
import { endpointOwner, readRecord } from "../../../shared/endpoints/server/records.ts";
import type { Mediator } from "./dependencies.ts";
import { isDirectWatch, isReplyWatch } from "../../../shared/messaging/contract/direct-watch.ts";
import { isErasureWatch } from "../../../shared/requests/contract/erasure-watch.ts";
import { ERASURE_MARK_KEY } from "../../../shared/requests/rows.ts";
import { watchDirect } from "./direct-watch.ts";
import { SNAPSHOT_BYTES, maxReplyBytes } from "./reply-limits.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { hasRedeemedHandle } from "../../../shared/delegation/server/handle-access.ts";
import { isInSubtree } from "../../../shared/delegation/contract/handle-rights.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const PAGE_ENTRIES = 200;

/** Events come from the `epe` stream. In the reply, `gap` means that the watcher may have missed entries. */
export async function watch(
  mediator: Mediator,
  caller: Caller,
  args: WatchArgs,
  stopping: AbortSignal,
): Promise<WatchAnswer> {
  if (isDirectWatch(args) || isReplyWatch(args)) return watchDirect(mediator, caller, args, stopping);
  if (isErasureWatch(args)) return readErasureMark(mediator, caller);
  const source = sourceOf(mediator, args);
  await assertMayWatch(mediator, caller, args);
  if (args.wait && args.cursor !== undefined) {
    await waitForEntry(mediator.store, { ...source, after: args.cursor }, stopping);
    await assertMayWatch(mediator, caller, args);
  }
  const { firstSeq, lastSeq } = await streamState(mediator.store, source.stream);
  const cursor = args.cursor ?? (args.of === "events" ? lastSeq : 0);
  // A cursor past the end means that the broker lost its newest messages, or that the space was restored.
  const isAhead = cursor > lastSeq;
  if (args.of === "records") {
    const position = { ...source, after: isAhead ? 0 : cursor };
    const { items, ...page } = await readPage(
      mediator,
      position,
      lastSeq,
      async ({ subject }): Promise<RecordChange> => {
        const id = recordIdOf(subject);
        return { id, record: await readRecord(mediator, { ...args, id }) };
      },
    );
    return { ...page, changes: items, gap: isAhead };
  }
  const position = { ...source, after: Math.min(cursor, lastSeq) };
  const { items, ...page } = await readPage(mediator, position, lastSeq, eventReader(mediator));
  return { ...page, events: items, gap: isAhead || (cursor > 0 && cursor + 1 < firstSeq) };
}

async function readErasureMark(mediator: Mediator, caller: Caller): Promise<WatchAnswer> {
  await mediator.acl(caller);
  const mark = await bucketOf(mediator, "records").get(ERASURE_MARK_KEY);
  return { events: [], cursor: mark?.revision ?? 0, more: false, gap: false };
}

function sourceOf({ space, names }: Mediator, args: WatchArgs): Omit<StreamPosition, "after"> {
  if (args.of === "events") return { stream: names.epe, filter: eventFilter(space, args.endpoint, args.event) };
  const { records } = names.bucket;
  return {
    stream: bucketStream(records),
    filter: kvKey(records, endpointRecordFilter(args.endpoint, args.kind, args.id)),
  };
}

async function assertMayWatch(mediator: Mediator, { principal, uid }: Caller, args: WatchArgs): Promise<void> {
  // An open space has no grants, and anyone may watch an endpoint's instance registrations.
  if (mediator.isOpen || (args.of === "records" && args.kind === INSTANCE_KIND)) return;
  const { endpoint } = args;
  const name = args.of === "records" ? args.kind : args.event;
  const sufficient = name === undefined ? [endpoint] : [endpoint, `${endpoint}:${name}`];
  const row = await bucketOf(mediator, "acl").read(ledgerKey.acl(principal, uid), AclRow);
  const held = row?.value.capabilities ?? [];
  if (held.some((capability) => sufficient.some((needed) => containsCapability(capability, needed)))) return;
  if (held.includes(SERVE_CAPABILITY) && (await endpointOwner(mediator, endpoint)) === principal.owner) return;
  if (await hasHandleFor(mediator, { principal, uid }, args)) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `this actor may not watch these ${args.of} of ${endpoint}`,
    `ask the operator for the capability ${sufficient.join(" or ")}`,
  );
}

/** Whether the caller has redeemed a handle for these records or events. */
function hasHandleFor({ space, store }: Mediator, caller: Caller, args: WatchArgs): Promise<boolean> {
  const tokens = args.of === "records" ? ["record", args.kind, args.id] : ["event", args.event];
  const path = tokens.filter((token) => token !== undefined).join(".");
  const ledger = brokerLedgerStore(store, createWriter({ nc: store }), space);
  return hasRedeemedHandle({ space, ledger, now: Date.now }, caller, ({ reads }) =>
    reads.some(({ endpoint, subtree }) => endpoint === args.endpoint && isInSubtree(subtree, path)),
  );
}

/** `lastSeq` must have been read before this call, so that the cursor can skip other subjects' messages up to it. */
async function readPage<T>(
  mediator: Mediator,
  position: StreamPosition,
  lastSeq: number,
  read: (entry: StoredEntry) => Promise<T | undefined>,
): Promise<{ items: T[]; cursor: number; more: boolean }> {
  const items: T[] = [];
  let cursor = position.after;
  let entries = 0;
  let bytesLeft = maxReplyBytes(mediator, SNAPSHOT_BYTES);
  for await (const entry of entriesAfter(mediator.store, position)) {
    const item = await read(entry);
    bytesLeft -= encodeJson(item ?? null).length;
    if (entries === PAGE_ENTRIES || (bytesLeft < 0 && entries > 0)) return { items, cursor, more: true };
    if (item !== undefined) items.push(item);
    entries += 1;
    cursor = entry.seq;
  }
  return { items, cursor: Math.max(cursor, lastSeq), more: false };
}

/** Reads each instance's current epoch once per page. */
function eventReader({ store, names }: Mediator): (entry: StoredEntry) => Promise<WatchedEvent | undefined> {
  const epochs = new Map<string, number>();
  return async ({ subject, data, headers, seq, timeMs }) => {
    const address = parseDataSubject(subject);
    // Provenance headers mark a stored message that the broker was tricked into sending here, with a forged publisher.
    if (address?.category !== "epe" || data.length > MAX_RECORD_BYTES || hasProvenance(headers?.keys() ?? []))
      return undefined;
    const topic = parseEventTopic(address.topic);
    const body = EndpointEvent.safeParse(parseJson(data)).data;
    if (topic?.family !== "ev" || body?.topic !== address.topic || !isStorable(body.data)) return undefined;
    const { endpoint, instanceId, epoch } = address;
    const key = recordKey("svc", address, "status");
    const current =
      epochs.get(key) ??
      (await bucketOf({ store, names }, "records").read(key, RegistrationStatus))?.value.epoch ??
      epoch;
    epochs.set(key, current);
    return {
      endpoint,
      instanceId,
      epoch,
      event: topic.event,
      data: body.data,
      seq,
      at: timeMs,
      stale: epoch < current,
    };
  };
}
