/** Timers, timeouts and waits that can be aborted. */
import { setTimeout as sleep } from "node:timers/promises";

/** About 24.8 days. Node runs a timer with a longer delay immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Caps a delay at the longest that a timer supports. */
export const timerDelay = (ms: number): number => Math.min(ms, MAX_TIMER_MS);

/** Like `setTimeout`, for a delay of any length. Returns the function that cancels it. */
export function setLongTimeout(run: () => void, ms: number, { ref = true } = {}): () => void {
  let timer: NodeJS.Timeout;
  const start = (leftMs: number): void => {
    timer = setTimeout(leftMs > MAX_TIMER_MS ? () => start(leftMs - MAX_TIMER_MS) : run, timerDelay(leftMs));
    if (!ref) timer.unref();
  };
  start(ms);
  return () => clearTimeout(timer);
}

/** Sleeps until the time is up or the signal aborts. Never rejects. */
export function pause(ms: number, signal: AbortSignal | undefined): Promise<undefined> {
  return sleep(timerDelay(ms), undefined, { signal }).catch(() => undefined);
}

/** Rejects with `timeoutError()` if `promise` has not settled in time. The work itself is not cancelled. */
export async function withTimeout<T>(promise: Promise<T>, ms: number, timeoutError: () => Error): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(timeoutError()), timerDelay(ms));
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/** Resolves with `undefined` if `promise` has not settled in time. The work itself is not cancelled. */
export async function waitAtMost<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), timerDelay(ms));
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/** Resolves to `undefined` on abort. `Promise.race` with a shared abort promise would keep every result in memory. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined);
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort);
    work.finally(() => signal.removeEventListener("abort", onAbort)).then(resolve, reject);
  });
}
