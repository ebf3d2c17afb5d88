/**
 * Tracks many request deadlines with one timer. Nearly all requests finish in time, so a timer for each is wasteful.
 *
 * Invariants
 * 1. A callback never runs early, and runs at most a millisecond or two late.
 * 2. The timer does not keep the process alive. The connection does that.
 */
import { timerDelay } from "../../async/wait.ts";

/** Cancelling drops the callback, because a set can keep a deleted entry alive for long (see `TransientMap`). */
type Deadline = { readonly at: number; onTimeout: (() => void) | undefined };

export type Deadlines = {
  /** Calls the callback after `ms`. Returns a function that cancels it. */
  readonly add: (ms: number, onTimeout: () => void) => () => void;
};

export function createDeadlines(): Deadlines {
  const deadlines = new Set<Deadline>();
  let alarm: { readonly at: number; readonly timer: NodeJS.Timeout } | undefined;
  const schedule = (at: number, now: number): void => {
    if (alarm !== undefined && alarm.at <= at) return;
    clearTimeout(alarm?.timer);
    alarm = { at, timer: setTimeout(expire, timerDelay(Math.ceil(at - now))).unref() };
  };
  const expire = (): void => {
    alarm = undefined;
    const now = performance.now();
    let next = Number.POSITIVE_INFINITY;
    for (const deadline of deadlines) {
      if (deadline.at > now) next = Math.min(next, deadline.at);
      else if (deadlines.delete(deadline)) deadline.onTimeout?.();
    }
    if (next < Number.POSITIVE_INFINITY) schedule(next, now);
  };
  return {
    add: (ms, onTimeout) => {
      const now = performance.now();
      const deadline: Deadline = { at: now + ms, onTimeout };
      deadlines.add(deadline);
      schedule(deadline.at, now);
      return () => {
        deadlines.delete(deadline);
        deadline.onTimeout = undefined;
      };
    },
  };
}
