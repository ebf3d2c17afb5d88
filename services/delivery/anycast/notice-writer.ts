/**
 * Stores each notice exactly once.
 *
 * Only the delivery service publishes on a notice's subject. A notice is published with the subject's expected last
 * sequence, after everything between `notice.after` and that sequence has been compared with it. So a repeated or
 * concurrent call stores nothing. A sender's notices share a subject, so they are written one at a time, and what has been
 * read or written there is remembered for a few seconds.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { entriesAfter, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { upToEntries } from "../../../shared/core/cache-limit.ts";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { countConnectionChanges } from "../connection-count.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";

/** A direct message that tells a request's sender who took the request. */
export type Notice = {
  readonly subject: string;
  readonly id: string;
  readonly data: Uint8Array;
  /** Any stored copy of this notice has a higher sequence. */
  readonly after: number;
};

export type NoticeWriter = {
  /** A sequence that is lower than that of any notice that is stored later on the subject. */
  readonly lastNotice: (subject: string) => Promise<number>;
  /** Stores a notice exactly once, even if it is retried after the duplicate window. */
  readonly publish: (notice: Notice) => Promise<void>;
};

/** `digests` has those of the subject's messages in the range `after < seq <= upTo`. */
type KnownRange = { readonly after: number; upTo: number; readonly digests: Set<string> };

const MAX_ROUNDS = 16;
const CACHE = { ...upToEntries(1000), ttl: 5000 };

export function createNoticeWriter(nc: NatsConnection, writer: Writer, dm: string): NoticeWriter {
  const ranges = new LRUCache<string, KnownRange>(CACHE);
  const connectionChanges = countConnectionChanges(nc);
  const inOrder = createKeyedQueue();
  const keyOf = (subject: string): string => `${connectionChanges()} ${subject}`;
  const readLast = async (subject: string): Promise<number> => (await leaderLast(nc, dm, subject))?.seq ?? 0;

  const rangeFor = ({ subject, after }: Notice): KnownRange => {
    const known = ranges.get(keyOf(subject));
    if (known !== undefined && known.after <= after && after <= known.upTo) return known;
    const range = { after, upTo: after, digests: new Set<string>() };
    ranges.set(keyOf(subject), range);
    return range;
  };
  /** Returns the last sequence that is still stored, which is below `upTo` if the last notice has been removed. */
  const readToEnd = async (subject: string, range: KnownRange): Promise<number> => {
    for (;;) {
      for await (const { seq, data } of entriesAfter(nc, { stream: dm, filter: subject, after: range.upTo })) {
        range.digests.add(digestOf(data));
        range.upTo = seq;
      }
      const last = await readLast(subject);
      if (last <= range.upTo) return last;
    }
  };
  /**
   * Any client can use up the notice's `Nats-Msg-Id` by sending itself a message with that id. A `duplicate` ack
   * therefore does not prove that the notice is stored: search again, then publish without the id header (§8.1).
   */
  const publish = async (notice: Notice): Promise<void> => {
    const { subject, id, data } = notice;
    const [range, digest] = [rangeFor(notice), digestOf(data)];
    let isIdTaken = false;
    for (let round = 0; round <= MAX_ROUNDS; round += 1) {
      const last = round === 0 ? range.upTo : await readToEnd(subject, range);
      if (range.digests.has(digest)) return;
      const headers = { [Header.ExpectedLastSubjectSequence]: String(last) };
      try {
        const stored = await writer.append(dm, subject, data, isIdTaken ? { headers } : { headers, msgId: id });
        if (!stored.duplicate) {
          range.digests.add(digest);
          range.upTo = stored.seq;
          return;
        }
        isIdTaken = true;
      } catch (error) {
        if (!isCode(error, ErrorCode.Conflict)) throw error;
      }
    }
    throw new CotalError(ErrorCode.Unavailable, "the notice subject kept changing");
  };

  return {
    lastNotice: async (subject) => ranges.get(keyOf(subject))?.upTo ?? (await readLast(subject)),
    publish: (notice) => inOrder(notice.subject, () => publish(notice)),
  };
}
