/**
 * Advances the requests that nobody is waiting for: it expires them, finds their answers, and finishes a send that a
 * crash has interrupted.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { WaitingRequests } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import { type RequestContext, readRequest } from "./context.ts";
import { observeAndAdvance } from "./holder.ts";
import type { OpenRequest } from "./open-requests.ts";
import { advance } from "./threads.ts";

const INTERVAL_MS = pollInterval(15_000);
/** The parties of a younger request are nearly always still advancing it. */
const MIN_AGE_MS = pollInterval(2000);
const CONCURRENCY = 4;
/** With more open requests than this, each is checked less often. */
const MAX_CHECKS = 500;
/** Nobody waits for these, and they can stay open for a week. */
const MAX_DELIVERED_CHECKS = 20;
/** Before doctor reports children as waiting, this many are checked, because they may have been delivered since the last round. */
const MAX_DOCTOR_CHECKS = 50;
const MAX_RECIPIENTS = 20;

export type FindWaiting = (minAgeMs: number) => Promise<WaitingRequests>;

export type RowObserver = {
  /**
   * Gets the newest value of each row that any process has changed, or undefined if an open request's row is gone. After
   * a start, it first gets at least the open requests and those that ended in the last hour. Repeats are harmless.
   */
  readonly onRow: (key: string, row: RequestRow | undefined) => void;
  /** Called in each round of the sweep, once `onRow` has had all changes. */
  readonly onCaughtUp: () => Promise<void>;
};

export function sweepRequests(context: RequestContext, signal: AbortSignal, observer?: RowObserver): FindWaiting {
  const { open, fairness, telemetry } = context;
  const { onError, onSwept } = telemetry;
  open.onRow = observer?.onRow;

  const check = async (key: string): Promise<void> => {
    const request = open.byKey.get(key);
    if (signal.aborted || request === undefined) return;
    open.byKey.delete(key);
    open.byKey.set(key, request);
    await advanceOpen(context, request, observeAndAdvance);
  };

  void repeat({ delay: INTERVAL_MS, signal, onError }, async () => {
    await open.catchUp();
    open.prune();
    fairness.releaseAll();
    await observer?.onCaughtUp().catch(onError);
    const createdBy = Date.now() - MIN_AGE_MS;
    const old = [...open.byKey.values()].filter(({ createdAt }) => createdAt <= createdBy);
    const due = [
      ...old.filter(({ isDelivered }) => !isDelivered).slice(0, MAX_CHECKS),
      ...old.filter(({ isDelivered }) => isDelivered).slice(0, MAX_DELIVERED_CHECKS),
    ];
    await mapConcurrent(due, CONCURRENCY, ({ key }) => check(key));
    const now = Date.now();
    const oldest = [...open.byKey.values()].reduce((earliest, { createdAt }) => Math.min(earliest, createdAt), now);
    onSwept(open.byKey.size, now - oldest);
  });
  return async (minAgeMs) => {
    await open.catchUp();
    const children = [...open.byKey.values()].filter(({ isChild, waitsFor }) => isChild && waitsFor !== undefined);
    await mapConcurrent(children.slice(0, MAX_DOCTOR_CHECKS), CONCURRENCY, ({ key }) => check(key));
    await open.catchUp();
    return countWaiting([...open.byKey.values()], minAgeMs);
  };
}

export async function advanceOpen(
  context: RequestContext,
  { key, sender, id }: OpenRequest,
  step = advance,
): Promise<void> {
  const stored = await readRequest(context, sender, id);
  if (stored === undefined) context.open.forget(key);
  else await step(context, stored.value);
}

function countWaiting(open: readonly OpenRequest[], minAgeMs: number): WaitingRequests {
  const now = Date.now();
  const byRecipient = new Map<string, WaitingRequests["recipients"][number]>();
  for (const { waitsFor: to, createdAt } of open.toSorted((a, b) => a.createdAt - b.createdAt)) {
    if (to === undefined || now - createdAt < minAgeMs) continue;
    const key = JSON.stringify(to);
    const { count = 0, oldestAgeMs = now - createdAt } = byRecipient.get(key) ?? {};
    byRecipient.set(key, { to, count: count + 1, oldestAgeMs });
  }
  return { recipients: [...byRecipient.values()].slice(0, MAX_RECIPIENTS) };
}
