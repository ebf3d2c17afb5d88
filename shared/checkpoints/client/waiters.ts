/**
 * Waits for any number of checkpoints with one long poll, which runs only while something is waiting.
 *
 * Invariant: each awaited checkpoint is read after the poll's cursor was obtained, so no settlement falls in between.
 */
import type { Checkpoint, Settlements } from "../contract/shapes.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";

type Source = {
  readonly read: (token: string) => Promise<Checkpoint | undefined>;
  /** Returns the tokens settled after the cursor or, without one, the current cursor. */
  readonly poll: (cursor: number | undefined) => Promise<Settlements>;
  readonly closing: AbortSignal;
};

type Waiter = { readonly resolve: (checkpoint: Checkpoint) => void; readonly reject: (reason: unknown) => void };

/**
 * The cursor is a stream sequence. A broker that crashed can reuse sequences, and an old cursor would then skip
 * settlements. So after any failure, and at this age, the poll gets a new cursor and rereads every awaited checkpoint.
 */
const CURSOR_AGE_MS = 120_000;

export function createWaiters({
  read,
  poll,
  closing,
}: Source): (token: string, signal?: AbortSignal) => Promise<Checkpoint> {
  const waiters = new Map<string, Set<Waiter>>();
  let polling = false;

  const reject = (token: string, reason: unknown): void =>
    waiters.get(token)?.forEach((waiter) => waiter.reject(reason));
  const rejectAll = (reason: unknown): void => waiters.forEach((_, token) => reject(token, reason));
  closing.addEventListener("abort", () => rejectAll(closing.reason));

  const check = async (token: string): Promise<void> => {
    try {
      const checkpoint = await read(token);
      if (checkpoint === undefined)
        throw notExecuted(ErrorCode.NotFound, `the checkpoint ${token} does not exist`, "create it first");
      if (checkpoint.state !== "waiting") waiters.get(token)?.forEach((waiter) => waiter.resolve(checkpoint));
    } catch (thrown) {
      reject(token, thrown);
    }
  };
  const followOneCursor = async (): Promise<void> => {
    if (waiters.size === 0) return;
    let { cursor } = await poll(undefined);
    await Promise.all([...waiters.keys()].map(check));
    const endsAt = performance.now() + CURSOR_AGE_MS;
    while (waiters.size > 0 && performance.now() < endsAt) {
      const settled = await poll(cursor);
      ({ cursor } = settled);
      await Promise.all(settled.tokens.filter((token) => waiters.has(token)).map(check));
    }
  };
  const follow = async (): Promise<void> => {
    polling = true;
    while (waiters.size > 0) await retryTransient(followOneCursor, closing).catch(rejectAll);
    polling = false;
  };

  return async (token, signal) => {
    closing.throwIfAborted();
    signal?.throwIfAborted();
    let waiter!: Waiter;
    const settled = new Promise<Checkpoint>((resolve, fail) => (waiter = { resolve, reject: fail }));
    const abort = (): void => waiter.reject(signal?.reason);
    const group = waiters.get(token) ?? new Set();
    waiters.set(token, group.add(waiter));
    signal?.addEventListener("abort", abort);
    void (polling ? check(token) : follow());
    try {
      return await settled;
    } finally {
      signal?.removeEventListener("abort", abort);
      group.delete(waiter);
      if (group.size === 0) waiters.delete(token);
    }
  };
}
