/**
 * Detects that the chat stream's history limits may have removed posts that a wait has not seen.
 * The broker keeps no record of what it removed, so this looks for a sender whose remaining posts are all new.
 */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { type StoredEntry, leaderNext } from "../../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../../shared/core/broker/streams/ensure.ts";
import { limitsOf } from "../../../../shared/core/broker/streams/limits.ts";
import { subjectCounts } from "../../../../shared/core/broker/streams/subject-counts.ts";
import type { Watch } from "../../../../shared/workflows/rows/runs.ts";
import type { Store } from "../../store/store.ts";

const CONCURRENT_READS = 8;

/** Posts up to the sequence `through` may be gone. */
export type Loss = { readonly through: number; readonly reason: string };

/**
 * Looks for a loss after `watch.after`. `counts` says whether the wait can return posts with the sender and channel of
 * the given one. With `seenAt`, the time of that position, it also considers the age limit.
 */
export async function findLoss(
  { nc }: Store,
  { stream, filter, after }: Watch,
  counts: (post: StoredEntry) => Promise<boolean>,
  seenAt = Infinity,
): Promise<Loss | undefined> {
  const { firstSeq, lastSeq, config, atMs } = await streamState(nc, stream);
  const { maxAgeSeconds, maxPerSubject: limit } = limitsOf(config);
  if (maxAgeSeconds !== null && firstSeq > after + 1 && atMs - seenAt > maxAgeSeconds * 1000)
    return { through: firstSeq - 1, reason: `a channel keeps posts for only ${maxAgeSeconds} seconds` };
  if (limit === null || lastSeq - after <= limit) return undefined;
  const full = (await subjectCounts(nc, stream, filter)).bySubject.filter(([, messages]) => messages >= limit);
  const ends = await mapConcurrent(full, CONCURRENT_READS, async ([subject]) => {
    const oldest = await leaderNext(nc, stream, subject, 1);
    return oldest !== undefined && (await counts(oldest)) ? oldest.seq - 1 : 0;
  });
  const through = ends.reduce((latest, end) => Math.max(latest, end), after);
  return through > after ? { through, reason: `a channel keeps only each sender's last ${limit} posts` } : undefined;
}
