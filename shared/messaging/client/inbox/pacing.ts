/**
 * Slows the reading of a backlog while the broker is slow to answer, so that new messages go first.
 *
 * An idle broker answers a pull at once if a message is waiting. Whatever such a pull takes beyond the quickest round
 * trip is time in the broker's queues, where sends wait too. After two slow pulls in a row, the reader pauses for a
 * multiple of that time.
 */
import { performance } from "node:perf_hooks";

export type Pacer = {
  /** Call when sending a pull for which a message is waiting. Pulls are numbered in order, and timed one at a time. */
  readonly onPull: (pull: number) => void;
  /** Call when a message answers a pull. Returns how long to pause, which is 0 unless the broker is slow. */
  readonly onAnswer: (pull: number) => number;
};

/** Shorter delays happen on any shared machine. */
const TOLERATED_MS = 50;
const PAUSE_FACTOR = 30;
const MAX_PAUSE_MS = 10_000;

/** Milliseconds that this process has spent waiting. Time in the application's handlers is not the broker's. */
const idleMs = (): number => performance.eventLoopUtilization().idle;

/** `ping` makes a round trip that does not involve JetStream, and so shows the delay of the network. */
export function createPacer(
  ping: () => Promise<void>,
  waitedMs: () => number = idleMs,
  random: () => number = Math.random,
): Pacer {
  let timed: { readonly pull: number; readonly at: number } | undefined;
  let [quickestMs, previousMs] = [Infinity, 0];
  const sample = (since: number): number => {
    const tookMs = waitedMs() - since;
    quickestMs = Math.min(quickestMs, tookMs);
    return tookMs;
  };
  return {
    onPull: (pull) => {
      if (timed !== undefined) return;
      const at = waitedMs();
      timed = { pull, at };
      if (quickestMs > TOLERATED_MS) ping().then(() => sample(at), ignore);
    },
    onAnswer: (pull) => {
      if (timed === undefined || pull < timed.pull) return 0;
      const { pull: expected, at } = timed;
      timed = undefined;
      // The timed pull expired or was lost.
      if (pull !== expected) return 0;
      const tookMs = sample(at);
      const excessMs = Math.max(0, Math.min(tookMs, previousMs) - quickestMs - TOLERATED_MS);
      previousMs = tookMs;
      return Math.min(MAX_PAUSE_MS, PAUSE_FACTOR * excessMs) * (0.5 + random() / 2);
    },
  };
}

const ignore = (): void => undefined;
