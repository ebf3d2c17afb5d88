/**
 * The membership feed shows who is subscribed to each channel (§8).
 *
 * Invariants
 * 1. It is a snapshot for display only. Delivery and authorization never read it.
 * 2. A row always fits the bucket's size limit. Patterns that do not fit are omitted and counted.
 * 3. Patterns are stored as subscribed or recorded. Readers expand the wildcards.
 */
import { z } from "zod";
import { isChannelPattern } from "../../core/contract/channels.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";
import { MAX_FEED_BYTES } from "../../core/contract/names.ts";

const RESERVED_HEADER_BYTES = 1024;

const patterns = z.array(z.string());

/** One principal's channel patterns, keyed by `owner.actor`: subscriptions (`live`) and memberships (`durable`). */
export const FeedRow = z.looseObject({
  live: patterns,
  durable: patterns,
  /** When this state was first observed, in epoch milliseconds. `FeedView` records the latest scan. */
  observedAt: z.number(),
  /** Number of patterns omitted because of the size limit. */
  omitted: z.int().nonnegative().default(0),
});
export type FeedRow = z.infer<typeof FeedRow>;

/** Key of the `FeedView` row. It cannot collide with a principal. */
export const FEED_VIEW_KEY = "=view";

/** Written each time the delivery service has scanned the broker's subscriptions. */
export const FeedView = z.looseObject({
  v: z.literal(1),
  /** The daemon's clock, for display only. Ages are computed from broker timestamps. */
  at: z.number(),
  /** What the scan missed, or `null` if it was complete. */
  gap: z.string().nullable(),
  /** The instance that scanned. */
  by: z.string(),
});
export type FeedView = z.infer<typeof FeedView>;

export type FeedEntry = Pick<FeedRow, "live" | "durable" | "omitted">;

/**
 * Builds an entry with sorted, unique patterns, so that equal entries serialise identically. If it is too large,
 * durable patterns take priority.
 */
export function feedEntry(live: Iterable<string>, durable: Iterable<string>, omitted: number): FeedEntry {
  const entry = { live: [...new Set(live)].toSorted(), durable: [...new Set(durable)].toSorted(), omitted };
  if (excessBytes(entry) <= 0) return entry;
  const truncated = { live: [] as string[], durable: [] as string[], omitted: entry.omitted };
  // Reserve space for the largest possible count.
  let remainingBytes = -excessBytes({ ...truncated, omitted: Number.MAX_SAFE_INTEGER });
  for (const side of ["durable", "live"] as const) {
    for (const pattern of entry[side]) {
      // JSON adds two quotes and a comma.
      remainingBytes -= byteLength(pattern) + 3;
      if (remainingBytes >= 0) truncated[side].push(pattern);
      else truncated.omitted += 1;
    }
  }
  return truncated;
}

export const feedRow = (entry: FeedEntry, observedAt: number): FeedRow => {
  const { live, durable, omitted } = entry;
  return { live, durable, observedAt, omitted };
};

/** Bytes over the size limit. Zero or negative if the row fits. */
const excessBytes = (entry: FeedEntry): number =>
  byteLength(JSON.stringify(feedRow(entry, Number.MAX_SAFE_INTEGER))) - (MAX_FEED_BYTES - RESERVED_HEADER_BYTES);

const byteLength = (text: string): number => new TextEncoder().encode(text).byteLength;

/**
 * Returns a function that maps a subscription subject to the channel pattern it receives. The result is `>` for all
 * channels, and `undefined` for an unrelated or invalid subject.
 */
export function subscribedChannelParser(space: string): (subject: string) => string | undefined {
  const prefix = spaceSubjects(space).chatRead(">").slice(0, -1);
  const prefixTokens = prefix.split(".").slice(0, -1);
  return (subject) => {
    const rest = subject.startsWith(prefix)
      ? subject.slice(prefix.length)
      : channelSuffix(prefixTokens, subject.split("."));
    return rest !== undefined && isChannelPattern(rest) ? rest : undefined;
  };
}

/** Returns the channel part of a subject whose leading tokens overlap the chat prefix. Any sender matches. */
function channelSuffix(prefixTokens: readonly string[], tokens: readonly string[]): string | undefined {
  for (const [index, expected] of prefixTokens.entries()) {
    const token = tokens[index];
    if (token === ">") return ">";
    if (token === undefined || (expected !== "*" && token !== "*" && token !== expected)) return undefined;
  }
  return tokens.slice(prefixTokens.length).join(".");
}
