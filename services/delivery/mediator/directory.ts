/**
 * The bucket scans behind the `recipients` read: who is online, who has an inbox, and who is a member of a channel.
 *
 * Every active sender makes this read every few seconds, so a large scan is cached for a time proportional to its
 * size. A small scan is repeated for each request, and is therefore current.
 */
import { LRUCache } from "lru-cache";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import type { BucketRow } from "../../../shared/core/broker/storage/reads.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type RosterEntry, readPresence } from "../../../shared/messaging/contract/presence.ts";
import { currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import { findCandidateRecipients } from "../status/audience.ts";
import { type ActorInbox, inboxOf } from "../status/pending.ts";
import type { Mediator } from "./dependencies.ts";

export type Directory = {
  /** Online peers whose `owner.actor` matches a key filter. */
  readonly online: (filter: string) => Promise<readonly Pick<RosterEntry, "id" | "role">[]>;
  /** Every lifecycle that has an inbox. */
  readonly inboxes: () => Promise<readonly ActorInbox[]>;
  /** The lifecycle keys of a channel's durable members. */
  readonly members: (channel: string) => Promise<readonly string[]>;
  /** Channels that had two or more online members a moment ago, so that any sender has an audience. */
  readonly busyChannels: LRUCache<string, true>;
  /**
   * Notes that the lifecycle `uid` made a lookup. Returns true if `MANY_SENDERS.max` different lifecycles did so
   * recently, in which case senders may cache an `online` answer for longer.
   */
  readonly countSender: (uid: string) => boolean;
};

const PAGE_ROWS = 500;
const MAX_SCAN_ROWS = 10_000;
export const MIN_CACHED_ROWS = 50;
const MAX_CACHED_ROWS = 100_000;
const TTL_PER_ROW_MS = 5;
const MAX_TTL_MS = 5000;
const BUSY_CHANNELS = { max: 1024, ttl: 2000 } as const;
const MANY_SENDERS = { max: 100, ttl: 30_000 } as const;

export function createDirectory({ store, space, names }: Mediator): Directory {
  const inboxes = cached(async () => (await currentReadLists(store, space)).flatMap(inboxOf));
  const senders = new LRUCache<string, true>(MANY_SENDERS);
  return {
    countSender: (uid) => {
      senders.set(uid, true).purgeStale();
      return senders.size === MANY_SENDERS.max;
    },
    busyChannels: new LRUCache(BUSY_CHANNELS),
    online: cached(async (filter) => {
      const rows: BucketRow[] = [];
      for await (const row of bucketOf({ store, names }, "presence").rows({ filter, limit: PAGE_ROWS })) {
        if (row.kind === "value" && rows.push(row) > MAX_SCAN_ROWS) throw tooManyRows();
      }
      return rows.flatMap(onlinePeer);
    }),
    inboxes: () => inboxes("all"),
    members: cached(async (channel) => {
      const { candidates, whole } = await findCandidateRecipients(store, space, {
        channel,
        // A post later than any other reaches exactly the current members.
        seq: Number.MAX_SAFE_INTEGER,
        mentions: [],
      });
      if (!whole) throw tooManyRows();
      return candidates.map(({ lifecycle }) => lifecycle.key);
    }),
  };
}

function onlinePeer({ key, data }: BucketRow): Pick<RosterEntry, "id" | "role">[] {
  const record = readPresence(key, parseJson(data), Date.now());
  if (!record.ok || !record.entry.live) return [];
  const { id, role } = record.entry;
  return [role === undefined ? { id } : { id, role }];
}

/** Concurrent requests share one scan. A row limit error is cached too, so that the costly scan is not repeated. */
function cached<T>(scan: (key: string) => Promise<T[]>): (key: string) => Promise<readonly T[]> {
  const cache = new LRUCache<string, Promise<T[]>>({ maxSize: MAX_CACHED_ROWS });
  return (key) => {
    const hit = cache.get(key);
    if (hit !== undefined) return hit;
    const result = scan(key);
    cache.set(key, result, { size: 1 });
    const retain = (size: number): void => {
      cache.delete(key);
      if (size >= MIN_CACHED_ROWS) cache.set(key, result, { size, ttl: Math.min(MAX_TTL_MS, size * TTL_PER_ROW_MS) });
    };
    result.then(
      (rows) => retain(rows.length),
      (error: unknown) => retain(isCode(error, ErrorCode.ResourceExhausted) ? MAX_SCAN_ROWS : 0),
    );
    return result;
  };
}

function tooManyRows(): CotalError {
  return new CotalError(ErrorCode.ResourceExhausted, `a recipient lookup reads at most ${MAX_SCAN_ROWS} rows`, {
    outcome: Outcome.NotExecuted,
    next: "address an actor as owner.actor, or check a sent message with cotal trace",
  });
}
