/**
 * Limits how many spaces a daemon opens at once. Opening one takes dozens of requests, each with a deadline. If all
 * spaces opened together, each request would wait for those of every other space, time out and be repeated.
 *
 * Invariant: a space that cannot be opened gives up its place after a while, so it delays others but never blocks them.
 */
import pLimit from "p-limit";
import { unlessAborted, waitSettled } from "../core/async/wait.ts";

const CONCURRENCY = 4;
const MAX_HOLD_MS = 5_000;

/** Calls `open` when it is this caller's turn, in order of arrival. Rejects if the signal aborts before that. */
export type OpenQueue = <T>(signal: AbortSignal, open: () => Promise<T>) => Promise<T>;

export function createOpenQueue(): OpenQueue {
  const limit = pLimit(CONCURRENCY);
  return async (signal, open) => {
    const turn = Promise.withResolvers<void>();
    const finished = Promise.withResolvers<void>();
    void limit(() => {
      turn.resolve();
      return waitSettled(finished.promise, MAX_HOLD_MS);
    });
    try {
      await unlessAborted(turn.promise, signal);
      signal.throwIfAborted();
      return await open();
    } finally {
      finished.resolve();
    }
  };
}
