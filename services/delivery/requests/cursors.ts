/**
 * Saves how far the service has read a stream, so that a restart need not read it again. A cursor only saves work: without
 * it, as after a restore, the reader starts at the beginning.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import type { Bucket, Row } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderRead } from "../../../shared/core/broker/storage/leader.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";

export type CursorStore = {
  readonly nc: NatsConnection;
  readonly records: Bucket;
  /** Its result changes whenever the broker may have lost messages. */
  readonly connectionChanges: () => number;
  readonly signal: AbortSignal;
};

/** `atMs` is a time of the broker at which the stream had this sequence. */
export const Position = z.object({ seq: z.int(), atMs: z.number() });
export type Position = z.infer<typeof Position>;

export const cursorKey = (name: string): string => recordKey("reqcursor", { id: name });

/** `value` is undefined if the cursor is missing, or if a later version has changed its form. */
export async function readCursor<T>(records: Bucket, name: string, schema: z.ZodType<T>): Promise<Row<T | undefined>> {
  const row = await records.get(cursorKey(name));
  return { value: schema.safeParse(row?.value).data, revision: row?.revision ?? 0 };
}

/**
 * A stream that has lost its newest messages, or was created again, uses their sequences again. Returns the sequence up to
 * which it is still the stream that the position was taken from. Read `lastSeq` before this call.
 */
export async function survivingSeq(
  nc: NatsConnection,
  stream: string,
  { seq, atMs }: Position,
  lastSeq: number,
): Promise<number> {
  if (seq === 0) return 0;
  const later = await leaderRead(nc, stream, { next_by_subj: ">", start_time: new Date(atMs + 1).toISOString() });
  return Math.min(seq, lastSeq, later !== undefined && later.timeMs > atMs ? later.seq - 1 : Infinity);
}
