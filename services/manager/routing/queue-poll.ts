/** How often queued work asks its managers for a slot. */
import { pollInterval } from "../../../shared/core/async/timings.ts";

const [MIN_MS, MS_PER_WAITER, MAX_MS] = [pollInterval(1000), 200, 10_000];

/** Grows with the number of other waiters, so that a long queue causes little more load. */
export const queuePollMs = (others: number): number => Math.min(MAX_MS, MIN_MS + others * MS_PER_WAITER);
