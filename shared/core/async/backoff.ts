/** Exponential backoff with a cap and optional jitter, for every retry loop in the project. */

export type BackoffPolicy = {
  /** The first delay, before jitter. It doubles with each retry. */
  readonly baseMs: number;
  readonly capMs: number;
  /**
   * The fraction of a delay that is random; default 0. A value of 1 best spreads clients that failed together, and 0.5
   * also rules out an immediate retry.
   */
  readonly jitter?: number;
};

/** Milliseconds to wait before the next attempt. `retries` is 0 for the first delay. */
export function backoffDelay(
  { baseMs, capMs, jitter = 0 }: BackoffPolicy,
  retries: number,
  random: () => number = Math.random,
): number {
  const ceiling = Math.min(capMs, baseMs * 2 ** Math.min(retries, 32));
  return ceiling * (1 - jitter + jitter * random());
}

export type BackoffOptions = Partial<BackoffPolicy> & {
  /** Uptime after which the failure count resets. Without it, a peer that accepts and drops would be retried rapidly. */
  readonly minUptimeMs?: number;
  /** Returns a number in [0, 1). */
  readonly random?: () => number;
  /** Monotonic clock in milliseconds. */
  readonly now?: () => number;
};

export type Backoff = {
  /** Records a successful start. Further calls have no effect until `next`. */
  readonly up: () => void;
  /** Records a failure and returns the milliseconds to wait. */
  readonly next: () => number;
  /** The number of consecutive failures. */
  readonly failures: () => number;
};

/** Backoff for something long-running that is restarted when it fails. Uses full jitter by default. */
export function createBackoff(options: BackoffOptions = {}): Backoff {
  const { baseMs = 250, capMs = 30_000, jitter = 1, minUptimeMs = 10_000 } = options;
  const { random, now = () => performance.now() } = options;
  let failures = 0;
  let upSince: number | undefined;
  return {
    up: () => {
      upSince ??= now();
    },
    next: () => {
      if (upSince !== undefined && now() - upSince >= minUptimeMs) failures = 0;
      upSince = undefined;
      return Math.floor(backoffDelay({ baseMs, capMs, jitter }, failures++, random));
    },
    failures: () => failures,
  };
}
