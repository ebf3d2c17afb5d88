/**
 * Reads from the stream leader with `STREAM.MSG.GET`. Direct gets can be stale, so only these reads may guard a write
 * or prove that a message is absent (§13.9).
 */
import type { MsgHdrs, NatsConnection } from "@nats-io/transport-node";
import { jsApi } from "../../contract/broker-subjects.ts";
import { badRequest } from "../../contract/errors.ts";
import { API_TIMEOUT_MS, apiRequest, asObject, numberIn, objectIn } from "../api.ts";
import { shareUnsentRead } from "../connection/nats-adapter/pooled-writes.ts";
import { ApiCode } from "../errors.ts";
import { isPruned, parseHeaders } from "./stored-headers.ts";

const ABSENT = [ApiCode.NoMessageFound, ApiCode.SequenceNotFound];

export type StoredEntry = {
  readonly subject: string;
  readonly seq: number;
  readonly timeMs: number;
  readonly headers: MsgHdrs | undefined;
  readonly data: Uint8Array;
};

/** Reads the last message on a subject. A subject that has just been pruned has none. */
export function leaderLast(nc: NatsConnection, stream: string, subject: string): Promise<StoredEntry | undefined> {
  // A wildcard could match another subject's row.
  if (subject.split(".").some((token) => token === "*" || token === ">" || token === "")) {
    return Promise.reject(badRequest("a leader read requires a literal subject"));
  }
  return shareUnsentRead(nc, `${stream} ${subject}`, async () => {
    const entry = await leaderRead(nc, stream, { last_by_subj: subject });
    return isPruned(entry?.headers) ? undefined : entry;
  });
}

/**
 * The sequence of the last message whose subject matches the filter, or 0. It refuses the filter `>`, for which the broker
 * finds nothing once the stream's last message has been removed. Use `streamState` for the end of a stream.
 */
export async function leaderLastSeq(nc: NatsConnection, stream: string, filter: string): Promise<number> {
  if (filter === ">") throw badRequest("a read of the last match requires a filter other than >");
  return (await leaderRead(nc, stream, { last_by_subj: filter }))?.seq ?? 0;
}

export function leaderGet(nc: NatsConnection, stream: string, seq: number): Promise<StoredEntry | undefined> {
  return leaderRead(nc, stream, { seq });
}

/** The first message at or after a sequence whose subject matches the filter, from the leader. */
export function leaderNext(
  nc: NatsConnection,
  stream: string,
  filter: string,
  fromSeq: number,
): Promise<StoredEntry | undefined> {
  return leaderRead(nc, stream, { seq: fromSeq, next_by_subj: filter });
}

export type StreamPosition = { readonly stream: string; readonly filter: string; readonly after: number };

/** Yields the messages after a sequence whose subjects match the filter, with one read each. */
export async function* entriesAfter(
  nc: NatsConnection,
  { stream, filter, after }: StreamPosition,
): AsyncGenerator<StoredEntry, undefined> {
  const next = (seq: number) => leaderNext(nc, stream, filter, seq + 1);
  for (let entry = await next(after); entry !== undefined; entry = await next(entry.seq)) yield entry;
}

/**
 * Like `entriesAfter`, for a filter that few subjects match. To find that no match follows an old message, the broker
 * searches the rest of a large stream. It finds the last match in its index of subjects, so this stops there instead.
 */
export async function* fewEntriesAfter(
  nc: NatsConnection,
  position: StreamPosition,
): AsyncGenerator<StoredEntry, undefined> {
  const { stream, filter } = position;
  let { after } = position;
  // A row that is rewritten meanwhile moves to the end, so the last match is read again.
  for (;;) {
    const lastSeq = await leaderLastSeq(nc, stream, filter);
    if (lastSeq <= after) return;
    while (after < lastSeq) {
      const entry = await leaderNext(nc, stream, filter, after + 1);
      if (entry === undefined) return;
      yield entry;
      after = entry.seq;
    }
  }
}

/** A read waits mostly for its round trip, so this many at once make a long scan much faster. */
const MAX_RANGES = 32;
/** Each range costs one extra read, to find its end. */
const MIN_RANGE_LENGTH = 1000;

/**
 * Reads the matching messages after a sequence, up to the one that is last now, and returns them in order. It splits the
 * sequences into ranges, and reads the ranges at the same time.
 *
 * A bucket's row that is rewritten meanwhile can be missing, so the caller must then read on from the last entry.
 */
export async function entriesInRanges(nc: NatsConnection, position: StreamPosition): Promise<StoredEntry[]> {
  const { stream, filter, after } = position;
  const lastSeq = await leaderLastSeq(nc, stream, filter);
  const length = Math.max(MIN_RANGE_LENGTH, Math.ceil((lastSeq - after) / MAX_RANGES));
  const ranges: Promise<StoredEntry[]>[] = [];
  for (let start = after; start < lastSeq; start += length) {
    ranges.push(entriesUpTo(nc, { stream, filter, after: start }, Math.min(start + length, lastSeq)));
  }
  return (await Promise.all(ranges)).flat();
}

async function entriesUpTo(nc: NatsConnection, position: StreamPosition, lastSeq: number): Promise<StoredEntry[]> {
  const entries: StoredEntry[] = [];
  for await (const entry of entriesAfter(nc, position)) {
    if (entry.seq > lastSeq) break;
    // Copy the data out of Node's buffer pool. Otherwise each entry could keep a 64 KiB block alive.
    entries.push({ ...entry, data: new Uint8Array(entry.data) });
  }
  return entries;
}

/** Yields every matching message, except those that have just been pruned. */
export async function* leaderEntries(nc: NatsConnection, stream: string, filter: string): AsyncGenerator<StoredEntry> {
  for await (const entry of entriesAfter(nc, { stream, filter, after: 0 })) if (!isPruned(entry.headers)) yield entry;
}

/** Reads with a raw `STREAM.MSG.GET` request body. */
export async function leaderRead(nc: NatsConnection, stream: string, body: object): Promise<StoredEntry | undefined> {
  const response = await apiRequest(nc, jsApi.messageGet(stream), `read from ${stream}`, body, API_TIMEOUT_MS, ABSENT);
  if (asObject(response["error"]) !== undefined) return undefined;
  const message = objectIn(response, "message");
  const { hdrs, data } = message;
  return {
    subject: String(message["subject"]),
    seq: numberIn(message, "seq"),
    timeMs: Date.parse(String(message["time"])),
    headers: typeof hdrs === "string" ? parseHeaders(Buffer.from(hdrs, "base64")) : undefined,
    data: typeof data === "string" ? Buffer.from(data, "base64") : new Uint8Array(),
  };
}
