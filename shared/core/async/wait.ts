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

/**
 * The delay until the clock next reaches a multiple of `ms`, which is at most `ms`. Periodic tasks that use it run
 * together, in every process, and waking up costs an idle machine more than their work does.
 */
export function alignedDelay(ms: number): number {
  const leftMs = ms - (Date.now() % ms);
  // A timer can fire a little early, and the task must not then run twice.
  return leftMs < ms / 10 ? ms : leftMs;
}

/** Rejects with `timeoutError()` if `promise` has not settled in time. The work itself is not cancelled. */
export function withTimeout<T>(promise: Promise<T>, ms: number, timeoutError: () => Error): Promise<T> {
  return raceTimer(promise, ms, (_, reject) => reject(timeoutError()));
}

/** Resolves with `undefined` if `promise` has not settled in time. The work itself is not cancelled. */
export function waitAtMost<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  return raceTimer<T | undefined>(promise, ms, (resolve) => resolve(undefined));
}

/** Like `waitAtMost`, but ignores the result and any failure. */
export async function waitSettled(work: Promise<unknown>, ms: number): Promise<void> {
  await waitAtMost(work, ms).catch(() => undefined);
}

function raceTimer<T>(
  promise: Promise<T>,
  ms: number,
  onTimeout: (resolve: (value: T) => void, reject: (error: Error) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(onTimeout, timerDelay(ms), resolve, reject);
    void promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Resolves once the signal has aborted. */
export function whenAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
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
