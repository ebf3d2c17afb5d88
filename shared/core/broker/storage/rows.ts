/**
 * Pages through a bucket's rows in write order, for `bucket.ts`.
 *
 * Buckets keep one value per key, so a scan by sequence visits every key. A row updated during the scan appears again
 * later with its new value, and readers should keep the last one. A direct get with `multi_last` is unsuitable
 * because it fails with status 413 above 1,024 keys.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { kvKey, kvKeyOf } from "../../contract/broker-subjects.ts";
import { bucketStream } from "../../contract/names.ts";
import { type StoredEntry, entriesAfter, fewEntriesAfter } from "./leader.ts";
import { type Page, bucketPage } from "./pages.ts";
import { isKvTombstone, isPruned } from "./stored-headers.ts";

export type BucketRow = {
  readonly key: string;
  readonly seq: number;
  readonly timeMs: number;
  /** `marker` is the KV tombstone of a deleted or expired row. Its data is meaningless. */
  readonly kind: "value" | "marker";
  readonly data: Uint8Array;
  /** Set on the marker of a row that retention has just removed. */
  readonly pruned?: true;
};

export type RowPageRequest = {
  /** A key or key pattern. Default: all keys. */
  readonly filter?: string | undefined;
  readonly cursor?: number | undefined;
  readonly limit: number;
  /** Use "leader" if the bucket has no direct gets or the result must not be stale (§13.9). */
  readonly via?: "direct" | "leader";
  /** With "leader", makes the read cheaper if few keys match, and more costly if many do. Default: true for a first page. */
  readonly hasFewKeys?: boolean;
};

/** `cursor` is absent on the last page. */
export type RowPage = { readonly rows: readonly BucketRow[]; readonly cursor?: number };

export async function rowPage(nc: NatsConnection, bucket: string, request: RowPageRequest): Promise<RowPage> {
  const stream = bucketStream(bucket);
  const filter = kvKey(bucket, request.filter ?? ">");
  const fromSeq = request.cursor ?? 1;
  // A read from the start makes the broker visit every matching key anyway.
  const readEntries = (request.hasFewKeys ?? fromSeq <= 1) ? fewEntriesAfter : entriesAfter;
  const page =
    request.via === "leader"
      ? await pageOf(readEntries(nc, { stream, filter, after: fromSeq - 1 }), request.limit)
      : await bucketPage(nc, stream, { filter, fromSeq, batch: request.limit });
  const rows = page.messages.flatMap((entry) => rowOf(bucket, entry));
  return page.nextSeq === undefined ? { rows } : { rows, cursor: page.nextSeq };
}

/** Yields every row, holding one page in memory at a time. */
export async function* allRows(
  nc: NatsConnection,
  bucket: string,
  request: RowPageRequest,
): AsyncGenerator<BucketRow, void, undefined> {
  let cursor = request.cursor;
  do {
    const page = await rowPage(nc, bucket, { ...request, cursor });
    yield* page.rows;
    ({ cursor } = page);
  } while (cursor !== undefined);
}

async function pageOf(entries: AsyncIterable<StoredEntry>, limit: number): Promise<Page> {
  const messages: StoredEntry[] = [];
  for await (const entry of entries) {
    // Copy the data out of Node's buffer pool. In a busy process, each row would keep another 64 KiB block alive.
    messages.push({ ...entry, data: new Uint8Array(entry.data) });
    if (messages.length >= limit) return { messages, done: false, nextSeq: entry.seq + 1 };
  }
  return { messages, done: true };
}

function rowOf(bucket: string, { subject, seq, timeMs, headers, data }: StoredEntry): BucketRow[] {
  const key = kvKeyOf(bucket, subject);
  if (key === undefined) return [];
  if (isPruned(headers)) return [{ key, seq, timeMs, kind: "marker", data, pruned: true }];
  return [{ key, seq, timeMs, kind: isKvTombstone(headers) ? "marker" : "value", data }];
}
