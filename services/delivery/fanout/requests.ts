/**
 * Queues join and leave requests until the member group's fan-out writer handles them, between batches.
 *
 * Invariants
 * 1. The endpoint's concurrency limit bounds the queue. Every request settles, even if its caller has given up.
 * 2. The writer reloads permissions after a request arrives and before deciding it, so a new grant is never missed.
 */
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { Membership } from "../../../shared/messaging/contract/delivery-shapes.ts";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";
import { type BackfillBudget, createBackfillBudget } from "./backfill-budget.ts";

/** `pattern` is a channel or a family. `cursor` is the join position: later posts must be delivered. */
export type Change =
  | { readonly kind: "join"; readonly lifecycle: Lifecycle; readonly pattern: string; readonly cursor: number }
  | { readonly kind: "leave"; readonly lifecycle: Lifecycle; readonly pattern: string };

export type Request = {
  readonly change: Change;
  readonly done: (membership: Membership | undefined) => void;
  readonly refuse: (error: CotalError) => void;
};

export type Requests = {
  /** Queues a change. Settles when the writer calls the request's `done` or `refuse`, or when `signal` aborts. */
  readonly ask: (change: Change, signal: AbortSignal) => Promise<Membership | undefined>;
  /** Refreshes the writer's cached permissions, then marks the requests that arrived before the refresh as ready. */
  readonly admitAfter: (refresh: () => Promise<void>) => Promise<void>;
  /** Only the queued requests that `admitAfter` has marked as ready. */
  readonly waiting: () => readonly Request[];
  readonly rejectAll: (error: CotalError) => void;
  /** Rate-limits the posts that this group's joins may backfill. */
  readonly backfillBudget: BackfillBudget;
};

export function createRequests(onRequest: () => void): Requests {
  const waiting = new Set<Request>();
  const ready = new WeakSet<Request>();
  return {
    admitAfter: async (refresh) => {
      const earlier = [...waiting];
      await refresh();
      for (const request of earlier) ready.add(request);
    },
    ask: (change, signal) =>
      new Promise((resolve, reject) => {
        const settle = (run: () => void): void => {
          if (waiting.delete(request)) run();
        };
        const request: Request = {
          change,
          done: (membership) => settle(() => resolve(membership)),
          refuse: (error) => settle(() => reject(error)),
        };
        waiting.add(request);
        if (signal.aborted) return request.refuse(deadlineError());
        signal.addEventListener("abort", () => request.refuse(deadlineError()), { once: true });
        onRequest();
      }),
    waiting: () => [...waiting].filter((request) => ready.has(request)),
    backfillBudget: createBackfillBudget(() => performance.now()),
    rejectAll: (error) => {
      for (const request of waiting) request.refuse(error);
    },
  };
}

/** The outcome is uncertain, because a change that has started still completes. */
function deadlineError(): CotalError {
  return new CotalError(ErrorCode.DeadlineExceeded, "the deadline passed before the change was stored", {
    next: "list the memberships, and repeat the change if it is missing",
  });
}
