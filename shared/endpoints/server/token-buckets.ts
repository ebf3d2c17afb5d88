/**
 * Token-bucket rate limits per key, such as an actor, an owner or an address.
 *
 * Invariants
 * 1. A rejected attempt consumes no tokens, so retrying early does not extend the wait.
 * 2. At most `maxKeys` buckets are retained. The least recently used is evicted; it has had the longest to refill.
 * 3. `now` must be monotonic.
 */
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../core/cache-limit.ts";

export type Rate = {
  /** Bucket capacity. */
  readonly burst: number;
  /** Refill rate. */
  readonly perMinute: number;
};

type Bucket = { level: number; at: number };

export type Buckets = {
  /** Seconds until `amount` tokens (default 1, at most `burst`) are available, or 0. Consumes nothing. */
  readonly wait: (key: string, amount?: number) => number;
  /** Consumes `amount` tokens (default 1) if they are available. */
  readonly take: (key: string, amount?: number) => void;
  readonly size: () => number;
};

export function createBuckets(rate: Rate, maxKeys: number, now: () => number): Buckets {
  const buckets = new LRUCache<string, Bucket>(upToEntries(maxKeys));
  const perMs = rate.perMinute / 60_000;

  function level(key: string): number {
    const bucket = buckets.get(key);
    return bucket === undefined ? rate.burst : Math.min(rate.burst, bucket.level + (now() - bucket.at) * perMs);
  }

  return {
    wait: (key, amount = 1) => {
      const missing = amount - level(key);
      return missing <= 0 ? 0 : Math.max(1, Math.ceil(missing / perMs / 1000));
    },
    take: (key, amount = 1) => {
      const remaining = level(key) - amount;
      if (remaining >= 0) buckets.set(key, { level: remaining, at: now() });
    },
    size: () => buckets.size,
  };
}
