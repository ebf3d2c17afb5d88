/**
 * Stores the result of each membership scan (`feed.ts`) in a KV bucket: per principal, the channels that it receives.
 *
 * Invariants
 * 1. Only changed rows are written, by compare-and-set. Obsolete rows are removed without a KV delete marker, so the
 *    bucket has one row per subscribed principal and no history.
 * 2. Changes by other processes are detected and corrected on the next `put`.
 * 3. After any failure, the next `put` reads the whole bucket again.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import {
  FEED_VIEW_KEY,
  type FeedEntry,
  FeedRow,
  type FeedView,
  feedRow,
} from "../../../shared/messaging/contract/membership-feed.ts";

/** The result of one `put`: the feed's total rows, and how many rows were written and removed. */
export type FeedWriteCounts = { readonly rows: number; readonly written: number; readonly removed: number };

export type FeedBucket = {
  /** Makes the bucket match `entries`, then stores `view`, the scan's metadata. Throws `conflict` on a racing write. */
  readonly put: (entries: ReadonlyMap<string, FeedEntry>, view: FeedView) => Promise<FeedWriteCounts>;
};

/** A cached row. `entry` is its JSON from `entryOf`, or `undefined` if it is invalid and must be overwritten. */
type Stored = { readonly seq: number; readonly entry: string | undefined };

const WRITE_CONCURRENCY = 64;
const PAGE = 500;

export function createFeedBucket(nc: NatsConnection, space: string, writer: Writer): FeedBucket {
  const bucket = bucketOf({ store: nc, space, writer }, "membership");
  const { stream } = bucket;
  const stored = new Map<string, Stored>();
  /** Whether `stored` matches the bucket as of `lastSeq`. */
  let isCacheValid = false;
  let lastSeq = 0;

  const refresh = async (): Promise<void> => {
    const state = await streamState(nc, stream);
    if (isCacheValid && state.lastSeq === lastSeq && state.messages === stored.size) return;
    stored.clear();
    for await (const { key, seq, kind, data } of bucket.rows({ limit: PAGE })) {
      stored.set(key, { seq, entry: kind === "marker" ? undefined : entryOf(data) });
    }
    lastSeq = state.lastSeq;
    isCacheValid = true;
  };

  const write = async (key: string, value: FeedRow | FeedView, entry: string | undefined): Promise<void> => {
    const seq = await bucket.put(key, value, { ifRevision: stored.get(key)?.seq });
    stored.set(key, { seq, entry });
    // Count only our own writes. Adopting `seq` would hide another process's write just before this one.
    lastSeq += 1;
  };

  const remove = async (key: string, { seq }: Stored): Promise<void> => {
    await writer.effect(() => deleteMessage(nc, stream, seq));
    stored.delete(key);
  };

  return {
    put: async (entries, view) => {
      try {
        await refresh();
        const changed = [...entries].flatMap(([key, entry]) => {
          const text = JSON.stringify(entry);
          return stored.get(key)?.entry === text ? [] : [() => write(key, feedRow(entry, view.at), text)];
        });
        const obsolete = [...stored].filter(([key]) => key !== FEED_VIEW_KEY && !entries.has(key));
        await mapConcurrent(changed, WRITE_CONCURRENCY, (change) => change());
        await mapConcurrent(obsolete, WRITE_CONCURRENCY, ([key, row]) => remove(key, row));
        await write(FEED_VIEW_KEY, view, undefined);
        return { rows: entries.size, written: changed.length, removed: obsolete.length };
      } catch (error) {
        isCacheValid = false;
        throw error;
      }
    },
  };
}

/** Returns the normalised JSON by which entries are compared. */
function entryOf(data: Uint8Array): string | undefined {
  const row = FeedRow.safeParse(parseJson(data)).data;
  if (row === undefined) return undefined;
  const { live, durable, omitted } = row;
  return JSON.stringify({ live, durable, omitted } satisfies FeedEntry);
}
