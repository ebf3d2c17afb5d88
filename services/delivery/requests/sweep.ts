/**
 * Advances the requests that nobody is waiting for: it expires them, finds their answers, and finishes a send that a
 * crash has interrupted.
 */
import pLimit from "p-limit";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import type { RequestTarget, WaitingRequests } from "../../../shared/messaging/contract/requests.ts";
import { RequestRow } from "../../../shared/messaging/server/request-rows.ts";
import { type RequestContext, readRequest } from "./context.ts";
import { advance } from "./threads.ts";

const INTERVAL_MS = pollInterval(15_000);
const PAGE_ROWS = 256;
const CONCURRENCY = 4;
/** With more open requests than this, each is checked less often. */
const MAX_CHECKS = 500;
/** All rows are read again this often, because a broker that has lost its newest rows uses their revisions again. */
const FULL_SCAN_MS = 3_600_000;
const MAX_RECIPIENTS = 20;

/** `waitsFor` is set from when the request is sent until an agent starts on it. */
type OpenRequest = Pick<RequestRow, "id" | "sender" | "createdAt"> & { readonly waitsFor: RequestTarget | undefined };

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
  const { onError, onSwept } = context.telemetry;
  /** By key. The one that was checked longest ago comes first. */
  const open = new Map<string, OpenRequest>();
  const oneAtATime = pLimit(1);
  let cursor = 1;
  let fullScanAt = performance.now();

  const readChanges = async (): Promise<void> => {
    if (performance.now() - fullScanAt > FULL_SCAN_MS) [cursor, fullScanAt] = [1, performance.now()];
    const page = { filter: recordFilter("request"), cursor, limit: PAGE_ROWS };
    for await (const { key, value, revision } of bucketOf(context, "records").scan(RequestRow, page)) {
      if (signal.aborted) return;
      observer?.onRow(key, value);
      const { id, sender, createdAt, agent, route, end } = value;
      if (end === undefined)
        open.set(key, { id, sender, createdAt, waitsFor: agent === undefined ? route : undefined });
      else open.delete(key);
      cursor = revision + 1;
    }
  };
  const check = async (key: string): Promise<void> => {
    const request = open.get(key);
    if (signal.aborted || request === undefined) return;
    open.delete(key);
    open.set(key, request);
    const stored = await readRequest(context, request.sender, request.id);
    if (stored === undefined) observer?.onRow(key, undefined);
    if (stored === undefined || (await advance(context, stored.value)).end !== undefined) open.delete(key);
  };

  void repeat({ delay: INTERVAL_MS, signal, onError }, async () => {
    await oneAtATime(readChanges);
    await observer?.onCaughtUp().catch(onError);
    await mapConcurrent([...open.keys()].slice(0, MAX_CHECKS), CONCURRENCY, check);
    const now = Date.now();
    const oldest = [...open.values()].reduce((earliest, { createdAt }) => Math.min(earliest, createdAt), now);
    onSwept(open.size, now - oldest);
  });
  return async (minAgeMs) => {
    await oneAtATime(readChanges);
    return countWaiting([...open.values()], minAgeMs);
  };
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
