/** A clock that a test moves: timers fire in order, and promises settle in between. */
import type { Clock } from "../../../shared/identity/client/bearer-source.ts";

export type VirtualClock = Clock & {
  /** Advances to the given time, in milliseconds from the start. */
  readonly to: (at: number) => Promise<void>;
  /** Simulates system sleep: only the wall clock advances. */
  readonly sleep: (ms: number) => void;
  readonly timers: () => number;
};

/** A realistic, non-zero wall clock time. */
const START_OF_DAY = 1_700_000_000_000;

export function virtualClock(): VirtualClock {
  let now = 0;
  let asleep = 0;
  let drawn = 0;
  const timers = new Map<number, { readonly at: number; readonly run: () => void }>();
  const settle = async (): Promise<void> => {
    // One event loop turn lets pending promises settle.
    await new Promise((resolve) => setImmediate(resolve));
  };
  return {
    now: () => now,
    wall: () => START_OF_DAY + now + asleep,
    after: (ms, run) => {
      const id = (drawn += 1);
      timers.set(id, { at: now + Math.max(0, ms), run });
      return () => void timers.delete(id);
    },
    to: async (end) => {
      await settle();
      for (;;) {
        const due = [...timers].filter(([, { at }]) => at <= end).toSorted(([a, x], [b, y]) => x.at - y.at || a - b)[0];
        if (due === undefined) break;
        const [id, { at, run }] = due;
        timers.delete(id);
        now = Math.max(now, at);
        run();
        await settle();
      }
      now = Math.max(now, end);
    },
    sleep: (ms) => {
      asleep += ms;
    },
    timers: () => timers.size,
  };
}
