/**
 * Delays posts on their way to fan-out, until online members have had time to report them as handled.
 *
 * Invariants
 * 1. Posts keep their order. A delayed post is above the marker, so the next writer reads it again after a crash.
 * 2. The oldest page is released early if too much is waiting, so a backlog is copied at full speed.
 * 3. Posts that need no such delay, but arrive faster than they can be copied one by one, are collected for a moment.
 *    A batch costs the broker about the same whatever its size, so a stream of tiny ones would slow live delivery.
 * 4. Posts wait longer while the broker is slow, because reports are then late too. Copying those posts for online
 *    members would slow the broker further.
 */
import type { StoredEntry } from "../../../shared/core/broker/storage/reads.ts";
import { REPORT_INTERVAL_MS } from "../../../shared/messaging/contract/handled.ts";
import type { Posts } from "../posts.ts";

export const COPY_DELAY_MS = REPORT_INTERVAL_MS + 500;
/** The time between reads while posts are delayed. Joins and leaves wait for the next read. */
const READ_INTERVAL_MS = 250;
/** The time between reads while each one finds several posts (invariant 3). */
export const COLLECT_MS = 25;
/** How much later a report can be, as a multiple of the slowest recent read (invariant 4). */
const READS_PER_REPORT = 4;
const MAX_EXTRA_DELAY_MS = 10_000;
/** A slow read counts half as much after this time. */
const HALF_LIFE_MS = 10_000;
const MAX_POSTS = 4000;
const MAX_BYTES = 4 * 1024 * 1024;

export type DelayedPosts = {
  /** Reads a page, and returns the posts that are due. Without `shouldDelay`, all are. */
  readonly next: (shouldDelay: boolean) => Promise<readonly StoredEntry[]>;
  /** How long to wait before calling `next` again, or `undefined` to wait for the next post. */
  readonly pauseMs: () => number | undefined;
};

type DelayedPage = { readonly entries: readonly StoredEntry[]; readonly bytes: number; readonly dueAt: number };

/** `now` returns monotonic milliseconds. */
export function delayPosts(posts: Posts, now: () => number): DelayedPosts {
  const pages: DelayedPage[] = [];
  let [count, totalBytes, lastReadCount, slowestReadMs, lastReadAt] = [0, 0, 0, 0, now()];
  return {
    next: async (shouldDelay) => {
      const readAt = now();
      const entries = await posts.next();
      slowestReadMs = Math.max(now() - readAt, slowestReadMs * 2 ** ((lastReadAt - readAt) / HALF_LIFE_MS));
      lastReadAt = readAt;
      const extraMs = Math.min(MAX_EXTRA_DELAY_MS, slowestReadMs * READS_PER_REPORT);
      lastReadCount = entries.length;
      if (entries.length > 0) {
        const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
        pages.push({ entries, bytes, dueAt: now() + COPY_DELAY_MS });
        count += entries.length;
        totalBytes += bytes;
      }
      const due: StoredEntry[] = [];
      for (let [page] = pages; page !== undefined; [page] = pages) {
        if (shouldDelay && page.dueAt + extraMs > now() && count <= MAX_POSTS && totalBytes <= MAX_BYTES) break;
        pages.shift();
        count -= page.entries.length;
        totalBytes -= page.bytes;
        due.push(...page.entries);
      }
      return due;
    },
    pauseMs: () => {
      if (pages.length === 0) return lastReadCount > 1 && !posts.hasBacklog() ? COLLECT_MS : undefined;
      return posts.hasBacklog() ? 0 : READ_INTERVAL_MS;
    },
  };
}
