/**
 * The loop behind retries, polls and periodic tasks. Callers differ only in their policy.
 *
 * Invariants
 * 1. When `retry` gives up, the last attempt is its outcome: it returns that result or throws that error.
 * 2. A running attempt is never interrupted. Limits apply only between attempts.
 */
import { type CotalError, toCotalError } from "../contract/errors.ts";
import { type BackoffPolicy, backoffDelay } from "./backoff.ts";
import { pause } from "./wait.ts";

export type RetryClock = {
  /** Monotonic milliseconds. */
  readonly now: () => number;
  /** Resolves early if the signal aborts. */
  readonly sleep: (ms: number, signal: AbortSignal | undefined) => Promise<void>;
  /** A number in [0, 1). */
  readonly jitter: () => number;
};

export const SYSTEM_CLOCK: RetryClock = { now: () => performance.now(), sleep: pause, jitter: () => Math.random() };

/** `retries` is 0 during and after the first attempt. */
export type RetryPolicy<T = unknown> = {
  /** Selects the errors to retry. By default none is. */
  readonly retryIf?: (error: CotalError, retries: number) => boolean;
  /** Selects the results to return. By default all are. */
  readonly until?: (result: T) => boolean;
  /** The wait between attempts, in milliseconds. Without it, the next attempt starts at once. */
  readonly delay?: number | BackoffPolicy | ((retries: number, error: CotalError | undefined) => number);
  /** The maximum number of attempts, including the first. */
  readonly attempts?: number;
  /** No delay starts after this time. */
  readonly timeoutMs?: number;
  /** Also gives up if the delay would end after `timeoutMs`. */
  readonly isTimeoutStrict?: boolean;
  /** Ends the delay, and prevents further attempts. The first is always made. */
  readonly signal?: AbortSignal | undefined;
  /** Like `signal`, but only ends the delay. For a caller that checks for an abort itself. */
  readonly wakeSignal?: AbortSignal | undefined;
  /** Throws a `CotalError` even if the attempt threw something else. */
  readonly wrapsErrors?: boolean;
  readonly clock?: RetryClock;
};

/** Calls `attempt` until it has an outcome that the policy does not repeat, or a limit is reached. */
export async function retry<T>(
  policy: RetryPolicy<NoInfer<T>>,
  attempt: (retries: number) => T | Promise<T>,
): Promise<T> {
  const { delay, attempts = Infinity, timeoutMs = Infinity, signal, clock = SYSTEM_CLOCK } = policy;
  const deadline = clock.now() + timeoutMs;
  for (let retries = 0; ; retries += 1) {
    let giveUp: () => T;
    let error: CotalError | undefined;
    try {
      const result = await attempt(retries);
      if (policy.until?.(result) ?? true) return result;
      giveUp = () => result;
    } catch (thrown) {
      error = toCotalError(thrown);
      giveUp = () => {
        throw policy.wrapsErrors === true ? error : thrown;
      };
      if (policy.retryIf?.(error, retries) !== true) return giveUp();
    }
    if (retries + 1 >= attempts) return giveUp();
    const backoffMs = typeof delay === "object" ? backoffDelay(delay, retries, clock.jitter) : delay;
    const waitMs = typeof backoffMs === "function" ? backoffMs(retries, error) : backoffMs;
    if (clock.now() + (policy.isTimeoutStrict === true ? (waitMs ?? 0) : 0) >= deadline) return giveUp();
    if (waitMs !== undefined) await clock.sleep(waitMs, signal ?? policy.wakeSignal);
    if (signal?.aborted === true) return giveUp();
  }
}

export type RepeatPolicy = Pick<RetryPolicy, "clock"> & {
  readonly delay: NonNullable<RetryPolicy["delay"]>;
  readonly signal: AbortSignal;
  /** Receives the task's errors until the signal aborts. Without it, an error ends the loop and is thrown. */
  readonly onError?: (thrown: unknown) => void;
};

/** Runs a background task until it returns `"done"` or the signal aborts. It does not start if that has happened. */
export async function repeat(policy: RepeatPolicy, task: () => unknown): Promise<void> {
  const { signal, onError } = policy;
  if (signal.aborted) return;
  await retry({ ...policy, until: (result) => result === "done" }, async () => {
    try {
      return await task();
    } catch (thrown) {
      if (onError === undefined) throw thrown;
      if (!signal.aborted) onError(thrown);
      return undefined;
    }
  });
}
