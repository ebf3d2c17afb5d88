/** The limits and delays that every kind of host uses. */

export const DEFAULT_LIMITS = { concurrency: 256, perCaller: 32 } as const;
/** How long registration and the first login each wait for daemons that are still starting. */
export const STARTUP_WAIT_MS = 60_000;
export const BACKOFF = { baseMs: 500, capMs: 5000, jitter: 0.5 };

const RENEW_AT = { from: 0.45, spread: 0.1 } as const;

/** A random point between 45% and 55% of a credential's remaining lifetime. */
export const renewalDelayMs = (remainingMs: number): number =>
  Math.max(0, remainingMs) * (RENEW_AT.from + Math.random() * RENEW_AT.spread);
