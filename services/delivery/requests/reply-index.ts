/**
 * Finds the replies to a request among its sender's direct messages.
 *
 * Each message costs a read. A sender with many open requests would have the same messages read for each of them, so
 * the replies in the ranges that have been read are remembered for a few minutes.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import pLimit, { type LimitFunction } from "p-limit";
import { shareReads } from "../../../shared/core/async/shared-reads.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";

/** Returns the sequences of the messages that name the request in `replyTo`, in order, and how far it has searched. */
export type ReplyIndex = (
  request: Pick<RequestRow, "sender" | "messageId" | "after">,
) => Promise<{ readonly seqs: number[]; readonly searchedTo: number }>;

/** The messages in the range `after < seq <= upTo` have been read. */
type SearchedRange = {
  after: number;
  upTo: number;
  readonly byMessageId: Map<string, Set<number>>;
  readonly oneAtATime: LimitFunction;
};

const CACHE = { max: 1000, ttl: 5 * 60_000, ttlAutopurge: true } as const;
const MAX_IDS_PER_RANGE = 25_000;
const MAX_RANGES_PER_SENDER = 2;

export function createReplyIndex(store: NatsConnection, space: string, connectionChanges: () => number): ReplyIndex {
  const stream = spaceNames(space).dm;
  const ranges = new LRUCache<string, readonly SearchedRange[]>(CACHE);
  const readState = shareReads((name) => streamState(store, name));

  const search = async ({ byMessageId }: SearchedRange, filter: string, after: number, upTo: number): Promise<void> => {
    if (after >= upTo) return;
    for await (const { seq, subject, data } of entriesAfter(store, { stream, filter, after })) {
      if (seq > upTo) return;
      const read = readDelivery(subject, data);
      const replyTo = read.ok ? read.delivery.message.replyTo : undefined;
      if (replyTo === undefined || requestIdOf(replyTo) === undefined) continue;
      byMessageId.set(replyTo, (byMessageId.get(replyTo) ?? new Set<number>()).add(seq));
    }
  };
  const rangeOf = (filter: string, after: number): SearchedRange => {
    const key = `${connectionChanges()} ${filter}`;
    const known = (ranges.get(key) ?? []).filter(({ byMessageId }) => byMessageId.size <= MAX_IDS_PER_RANGE);
    // Extending a range that ends before the request would read the answers of all requests in between.
    const reaching = known.find(({ upTo }) => after <= upTo);
    const range = reaching ?? { after, upTo: after, byMessageId: new Map(), oneAtATime: pLimit(1) };
    ranges.set(key, [range, ...known.filter((other) => other !== range)].slice(0, MAX_RANGES_PER_SENDER));
    return range;
  };

  return async ({ sender, messageId, after: { dm: after } }) => {
    const filter = spaceSubjects(space).instTo(sender);
    const { lastSeq } = await readState(stream);
    const range = rangeOf(filter, after);
    return range.oneAtATime(async () => {
      await search(range, filter, after, range.after);
      range.after = Math.min(range.after, after);
      await search(range, filter, range.upTo, lastSeq);
      range.upTo = Math.max(range.upTo, lastSeq);
      const seqs = [...(range.byMessageId.get(messageId) ?? [])].toSorted((a, b) => a - b);
      return { seqs, searchedTo: range.upTo };
    });
  };
}
