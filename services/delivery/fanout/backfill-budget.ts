/**
 * Rate-limits the posts that joins may backfill, because a backfill delays every other copy in its member group.
 *
 * Invariants
 * 1. A join at the current end of the stream costs almost nothing, so a rejected caller can retry from there.
 * 2. Each group has a budget per lifecycle and another per owner, since an owner can create many lifecycles.
 */
import { type Rate, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";

/** Maximum number of posts that one join may backfill. */
export const MAX_BEHIND = 10_000;

/** In posts. Fan-out reads 7,000 to 100,000 per second, depending on the number of segments in channel names. */
const LIFECYCLE_RATE: Rate = { burst: 2 * MAX_BEHIND, perMinute: MAX_BEHIND };
const OWNER_RATE: Rate = { burst: 6 * MAX_BEHIND, perMinute: 3 * MAX_BEHIND };
const MAX_BUCKETS = 10_000;

export type BackfillBudget = {
  /** Charges both budgets. Returns false, charging neither, if one is exhausted. */
  readonly take: (lifecycle: Lifecycle, posts: number) => boolean;
};

/** `now` returns monotonic milliseconds. */
export function createBackfillBudget(now: () => number): BackfillBudget {
  const lifecycles = createBuckets(LIFECYCLE_RATE, MAX_BUCKETS, now);
  const owners = createBuckets(OWNER_RATE, MAX_BUCKETS, now);
  return {
    take: ({ key, principal: { owner } }, posts) => {
      if (posts <= 0) return true;
      if (lifecycles.wait(key, posts) > 0 || owners.wait(owner, posts) > 0) return false;
      lifecycles.take(key, posts);
      owners.take(owner, posts);
      return true;
    },
  };
}
