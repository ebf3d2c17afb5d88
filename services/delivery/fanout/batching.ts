/**
 * Stores copies in atomic batches, together with the member group's marker: the position up to which posts are copied.
 *
 * Batches are pipelined. While one is being stored, the next one's copies are staged on the broker, and only its marker
 * waits.
 *
 * Invariants
 * 1. Each batch ends with a compare-and-set on the marker, so batches are stored in order and a superseded writer
 *    stores nothing.
 * 2. A batch is full at 999 messages or a size limit. If one fails, no later one is stored, and the next writer resumes
 *    from the marker.
 * 3. At most two batches are in the broker's memory.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type BatchMessage, MAX_BATCH_MESSAGES, stageBatch } from "../../../shared/core/broker/storage/batch.ts";
import type { MarkerLocation } from "../../../shared/messaging/server/markers.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { MarkerRow } from "../../../shared/messaging/rows.ts";
import { MAX_SKIPPED, type SkippedCopies, createSkippedCopies } from "../handled/skipped-copies.ts";
import { type Marker, markerMessage, writeMarker } from "./marker.ts";

const MAX_BYTES = 4 * 1024 * 1024;
/**
 * The broker allows 50 open batches per stream. With more groups than this, a batch is sent together with its commit,
 * so that each connection has at most one open.
 */
const MAX_PIPELINED_GROUPS = 16;

export type CopyBatcher = {
  readonly add: (copy: BatchMessage) => void;
  /** Records that a member needs no copy of a post. */
  readonly skip: SkippedCopies["add"];
  readonly isFull: () => boolean;
  readonly size: () => number;
  /** Sends any queued copies and the marker. Resolves when the next batch may be sent. */
  readonly send: (row: MarkerRow) => Promise<void>;
  /** Resolves when every sent batch is stored. */
  readonly stored: () => Promise<void>;
  /** The contents of the last marker sent, which may not be stored yet. */
  readonly row: () => MarkerRow;
};

type BatchCounts = { readonly copies: number; readonly skipped: number };

export type CopyBatcherDeps = {
  readonly nc: NatsConnection;
  readonly writer: Writer;
  readonly location: MarkerLocation;
  /** The number of member groups in the space. */
  readonly groups: number;
  readonly onStored: (marker: Marker, counts: BatchCounts) => void;
};

/** `claimed` is the marker as stored when this writer took over the group. */
export function createCopyBatcher(deps: CopyBatcherDeps, claimed: Marker): CopyBatcher {
  const { nc, writer, location, groups, onStored } = deps;
  const { dlv: copyStream } = spaceNames(location.space);
  let row = claimed.row;
  let copies: BatchMessage[] = [];
  let bytes = 0;
  const skipped = createSkippedCopies(location.space);
  const size = (): number => copies.length + skipped.recordCount();
  let lastBatch: Promise<Marker> = Promise.resolve(claimed);

  const storeAfter = async (previous: Promise<Marker>, row: MarkerRow) => {
    const counts = { copies: copies.length, skipped: skipped.count() };
    const messages = [...copies, ...skipped.takeRecords()];
    const staged = groups > MAX_PIPELINED_GROUPS ? undefined : stageBatch(nc, copyStream, messages);
    const { seq } = await previous;
    const commit = () => (staged ?? stageBatch(nc, copyStream, messages)).commit(markerMessage(location, row, seq));
    let marker: Marker;
    if (messages.length === 0) marker = await writeMarker(writer, location, row, seq);
    else marker = { row, seq: (await writer.effect(commit)).lastSeq };
    onStored(marker, counts);
    return marker;
  };

  return {
    add: (copy) => {
      copies.push(copy);
      bytes += copy.data.length + copy.subject.length;
    },
    skip: skipped.add,
    isFull: () => size() >= MAX_BATCH_MESSAGES - 1 || bytes >= MAX_BYTES || skipped.count() >= MAX_SKIPPED,
    size,
    send: async (next) => {
      const previous = lastBatch;
      lastBatch = storeAfter(previous, next);
      // The next `send` or `stored` call throws the error.
      lastBatch.catch(() => undefined);
      row = next;
      copies = [];
      bytes = 0;
      await (groups > MAX_PIPELINED_GROUPS ? lastBatch : previous);
    },
    stored: async () => {
      await lastBatch;
    },
    row: () => row,
  };
}
