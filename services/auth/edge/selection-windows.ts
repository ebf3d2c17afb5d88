/**
 * Rate-limits callers of the public token exchange who keep requesting a manager that cannot be found (§10).
 *
 * A request either names a manager instance (`pinned`) or lets the service select one (`unpinned`). Failures of each
 * class are counted per caller, over a rolling time window.
 *
 * Invariants
 * 1. All of a caller's `pinned` failures share one count, so trying different instance IDs gains no extra attempts.
 * 2. Reaching the limit for one class does not block the other.
 * 3. At the limit, a request is rejected without looking for a manager, even if it would have succeeded.
 */
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../../shared/core/cache-limit.ts";

export type SelectionClass = "pinned" | "unpinned";

export type WindowSize = {
  /** Failures allowed per window. */
  readonly refusals: number;
  readonly seconds: number;
};

/** Allows polling every few seconds for a manager that takes a minute to start, but not guessing instance names. */
export const DEFAULT_WINDOW: WindowSize = { refusals: 20, seconds: 300 };

const MAX_KEYS = 10_000;

export type SelectionWindows = {
  /** Returns the seconds until requests of this class are accepted again, or 0. */
  readonly wait: (who: string, requestClass: SelectionClass) => number;
  readonly recordFailure: (who: string, requestClass: SelectionClass) => void;
};

/** `clock` returns monotonic milliseconds. */
export function createSelectionWindows({ refusals, seconds }: WindowSize, clock: () => number): SelectionWindows {
  /** Times of the most recent failures, oldest first. */
  const failures = new LRUCache<string, number[]>(upToEntries(MAX_KEYS));
  const windowMs = seconds * 1000;
  const recent = (key: string): number[] => (failures.get(key) ?? []).filter((at) => clock() - at < windowMs);
  return {
    wait: (who, requestClass) => {
      const times = recent(`${requestClass} ${who}`);
      const [oldest] = times;
      if (oldest === undefined || times.length < refusals) return 0;
      return Math.max(1, Math.ceil((oldest + windowMs - clock()) / 1000));
    },
    recordFailure: (who, requestClass) => {
      const key = `${requestClass} ${who}`;
      failures.set(key, [...recent(key), clock()].slice(-refusals));
    },
  };
}
