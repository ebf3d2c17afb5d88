/**
 * Jittered exponential backoff for reconnects.
 *
 * nats.js reads the delay several times per attempt, so it is computed once per failure. It resets only after
 * `stableMs` of uptime, so that a broker that accepts and immediately drops connections is not flooded. A broker on
 * this machine that is not listening is polled quickly at first, because it is probably being restarted.
 */
import { backoffDelay } from "../../async/backoff.ts";

export type ReconnectBackoffOptions = {
  readonly baseMs?: number;
  readonly capMs?: number;
  readonly stableMs?: number;
  /** A number in [0, 1). */
  readonly random?: () => number;
  /** Monotonic milliseconds. */
  readonly now?: () => number;
};

export type ReconnectBackoff = {
  readonly waitMs: () => number;
  readonly failures: () => number;
  /** Counts an attempt and increases the delay. */
  readonly failed: () => void;
  /** Reports that the broker is on this machine and an attempt did not reach it. Shortens the next delay. */
  readonly missedLocally: () => void;
  readonly up: () => void;
  readonly down: () => void;
};

/** How often an unreachable local service is retried quickly (in under half a second) before the backoff grows. */
export const LOCAL_RETRIES = 30;

const LOOPBACK_SERVER = /^(?:[a-z]+:\/\/)?(?:localhost|\[::1\]|127(?:\.\d{1,3}){3})(?::\d+)?\/?$/;

export const isLocalBroker = (servers: readonly string[]): boolean =>
  servers.every((server) => LOOPBACK_SERVER.test(server));

export function createReconnectBackoff(options: ReconnectBackoffOptions): ReconnectBackoff {
  const { baseMs = 100, capMs = 10_000, stableMs = 10_000 } = options;
  const { random = Math.random, now = () => performance.now() } = options;
  let failures = 0;
  // The backoff's exponent. It equals `failures` unless `missedLocally` has lowered it.
  let doublings = 0;
  let localMisses = 0;
  let upSince: number | undefined;
  let delayMs = computeDelay(0);

  /** A random 50 to 100% of the exponential delay, and never zero. */
  function computeDelay(failureCount: number): number {
    return Math.max(1, Math.round(backoffDelay({ baseMs, capMs, jitter: 0.5 }, failureCount, random)));
  }

  return {
    waitMs: () => delayMs,
    failures: () => failures,
    failed: () => {
      failures += 1;
      doublings += 1;
      delayMs = computeDelay(doublings);
    },
    missedLocally: () => {
      localMisses += 1;
      if (localMisses <= LOCAL_RETRIES) doublings = 1;
    },
    up: () => {
      localMisses = 0;
      upSince = now();
    },
    down: () => {
      if (upSince !== undefined && now() - upSince >= stableMs) {
        failures = 0;
        doublings = 0;
        delayMs = computeDelay(0);
      }
      upSince = undefined;
    },
  };
}
