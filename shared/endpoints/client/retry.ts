/**
 * The retry policy for endpoint calls (§13.8).
 *
 * Invariants
 * 1. A call that may have run is retried only if its contract declares it a `read`. A `write` is retried only if it
 *    certainly did not run; a lost reply does not show that.
 * 2. Delays use full jitter, with a ceiling that doubles from 250 ms to 15 s. A delay that would pass the deadline is
 *    not started.
 */
import { type RetryClock, retry } from "../../core/async/retry.ts";
import { backoffDelay } from "../../core/async/backoff.ts";
import { type CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import type { Effect } from "../contract/schema/documents.ts";

const BACKOFF = { baseMs: 250, capMs: 15_000, jitter: 1 };

export const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.Unavailable,
  ErrorCode.ResourceExhausted,
  ErrorCode.DeadlineExceeded,
]);

/** `effect` comes from the contract. It is `undefined` until that is resolved, and so before anything is sent. */
export function mayRetryCall(error: CotalError, effect: Effect | undefined): boolean {
  if (!TRANSIENT_ERRORS.has(error.code)) return false;
  if (error.outcome === Outcome.NotExecuted) return true;
  return effect === "read" && error.outcome === Outcome.Unknown;
}

export type Attempts<T> = {
  readonly deadlineMs: number;
  readonly shouldRetry: (error: CotalError) => boolean;
  readonly attempt: (leftMs: number) => Promise<T>;
  readonly signal?: AbortSignal | undefined;
};

/** Retries until success, a non-retryable error, the deadline or an abort. Throws the last error. */
export function withRetries<T>(clock: RetryClock, attempts: Attempts<T>): Promise<T> {
  const { deadlineMs, shouldRetry, attempt, signal } = attempts;
  const deadline = clock.now() + deadlineMs;
  const delay = (retries: number): number => Math.floor(backoffDelay(BACKOFF, retries, clock.jitter));
  return retry(
    { retryIf: shouldRetry, delay, timeoutMs: deadlineMs, isTimeoutStrict: true, wrapsErrors: true, clock, signal },
    () => attempt(Math.max(1, Math.floor(deadline - clock.now()))),
  );
}
