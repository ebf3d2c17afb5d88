/**
 * Paces the attempts of a daemon that waits for another. The other may be starting, so the first retries are quick. It
 * may also be overloaded, and still working on a request whose caller has given up, so later retries must add little.
 */
import { SYSTEM_CLOCK, type RetryClock } from "../core/async/retry.ts";

/** `cotal up` waits for the first few attempts. */
const MIN_DELAY_MS = 25;
const MAX_DELAY_MS = 5_000;
/** A delay is this share of the time waited so far, which is thus the most that it adds to the wait. */
const SHARE_OF_WAIT = 0.15;
const FIRST_DEADLINE_MS = 5_000;
const MAX_DEADLINE_MS = 20_000;

export type RetryPace = {
  /** The deadline for the next request. It grows, so that a daemon that always needs longer is heard in the end. */
  readonly deadlineMs: () => number;
  /** Call it when an attempt has failed. Returns how long to wait before the next. */
  readonly delay: () => number;
};

/** Call it just before the first attempt. */
export function createRetryPace({ now, jitter }: Pick<RetryClock, "now" | "jitter"> = SYSTEM_CLOCK): RetryPace {
  const startedAt = now();
  let attemptStartsAt = startedAt;
  let deadlineMs = FIRST_DEADLINE_MS;
  return {
    deadlineMs: () => deadlineMs,
    delay: () => {
      const attemptMs = now() - attemptStartsAt;
      deadlineMs = Math.min(MAX_DEADLINE_MS, Math.max(deadlineMs, Math.ceil(2 * attemptMs)));
      // A slow attempt is a sign of load, so the pause is about as long.
      const ceilingMs = Math.min(MAX_DELAY_MS, Math.max(attemptMs, SHARE_OF_WAIT * (now() - startedAt)));
      // The random part separates spaces that failed together.
      const delayMs = Math.max(MIN_DELAY_MS, ceilingMs * (0.5 + jitter() / 2));
      attemptStartsAt = now() + delayMs;
      return delayMs;
    },
  };
}
