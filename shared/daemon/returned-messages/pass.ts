/**
 * One pass over a stream, which removes the messages that have returned (see README.md).
 *
 * Invariants
 * 1. A message is removed only if the stream's leader has earlier said that its sequence does not exist.
 * 2. A snapshot is not used if the stream has been replaced, or has lost its newest messages. An older version of a row
 *    can then be the current one again.
 * 3. Every stored snapshot is true by itself, so passes may be interrupted or run at the same time.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Bucket } from "../../core/broker/storage/bucket.ts";
import { type StoredEntry, entriesAfter } from "../../core/broker/storage/leader.ts";
import { isLastingMarker, removeMessage } from "../../core/broker/storage/remove.ts";
import { streamPositions } from "../../core/broker/storage/rollback.ts";
import { type StreamState, streamState } from "../../core/broker/streams/ensure.ts";
import { RANGE_LENGTH, SequenceSet, SnapshotRow, rangeOf } from "./snapshot.ts";

export type WatchedStream = {
  readonly nc: NatsConnection;
  readonly stream: string;
  /** Only those who may remove the stream's messages may be able to write these rows. */
  readonly snapshots: Bucket;
  readonly snapshotKey: (range: number) => string;
};

/** Returns how many messages had returned. */
export async function removeReturned(watched: WatchedStream): Promise<number> {
  const state = await streamState(watched.nc, watched.stream);
  if (state.lastSeq === 0) return 0;
  let removed = 0;
  // The first sequence moves back when a message returns, so the earlier ranges need their snapshots too.
  for (let range = 0; range <= rangeOf(state.lastSeq); range += 1) removed += await passRange(watched, state, range);
  return removed;
}

async function passRange(watched: WatchedStream, state: StreamState, range: number): Promise<number> {
  const { nc, stream, snapshots } = watched;
  const key = watched.snapshotKey(range);
  const stored = await snapshots.get(key);
  const parsed = SnapshotRow.safeParse(stored?.value).data;
  const earlier = parsed !== undefined && (await isValid(watched, state, parsed)) ? parsed : undefined;
  const [existed, exists] = [new SequenceSet(earlier?.bits), new SequenceSet()];
  const wasMissing = ({ seq, timeMs }: StoredEntry): boolean =>
    earlier !== undefined && seq <= earlier.through && timeMs <= earlier.atMs && !existed.has(seq);

  const serverId = nc.info?.server_id;
  const end = Math.min((range + 1) * RANGE_LENGTH - 1, state.lastSeq);
  let [lastSeen, removed] = [0, 0];
  for await (const entry of entriesAfter(nc, { stream, filter: ">", after: Math.max(0, range * RANGE_LENGTH - 1) })) {
    lastSeen = entry.seq;
    if (entry.seq > end) break;
    // Streams that allow deletes have no markers, and a client could forge one there.
    const isMarker = state.config.deny_delete && isLastingMarker(entry.headers);
    if (!isMarker && !wasMissing(entry)) {
      exists.add(entry.seq);
      continue;
    }
    await removeMessage(nc, state.config, entry, isMarker ? entry.data : undefined);
    removed += 1;
  }

  // A server that has just lost the lead can lack the newest messages, so only a later message proves a gap.
  const through = nc.info?.cluster === undefined ? end : Math.min(end, lastSeen);
  const bits = exists.encode();
  if (earlier?.bits === bits && earlier.through === through) return removed;
  const { created, lastSeq, atMs } = await streamState(nc, stream);
  const row: SnapshotRow = { v: 1, created, lastSeq, atMs, through, bits };
  // The broker can have restarted during the pass, and lost messages or the whole stream.
  if (created === state.created && lastSeq >= state.lastSeq && nc.info?.server_id === serverId)
    await snapshots.tryPut(key, row, { ifRevision: stored?.revision });
  return removed;
}

async function isValid({ nc, stream }: WatchedStream, state: StreamState, row: SnapshotRow): Promise<boolean> {
  if (row.created !== state.created) return false;
  return (await streamPositions(nc, stream).validate(row.lastSeq, row.atMs)) === row.lastSeq;
}
