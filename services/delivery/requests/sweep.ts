/**
 * Advances the requests that nobody is waiting for: it expires them, finds their answers, and finishes a send that a
 * crash has interrupted.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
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

type OpenRequest = Pick<RequestRow, "id" | "sender" | "createdAt">;

export function sweepRequests(context: RequestContext, signal: AbortSignal): Promise<void> {
  const { onError, onSwept } = context.telemetry;
  /** By key. The one that was checked longest ago comes first. */
  const open = new Map<string, OpenRequest>();
  let cursor = 1;
  let fullScanAt = performance.now();

  const readChanges = async (): Promise<void> => {
    if (performance.now() - fullScanAt > FULL_SCAN_MS) [cursor, fullScanAt] = [1, performance.now()];
    const page = { filter: recordFilter("request"), cursor, limit: PAGE_ROWS };
    for await (const { key, value, revision } of bucketOf(context, "records").scan(RequestRow, page)) {
      if (signal.aborted) return;
      if (value.end === undefined) open.set(key, { id: value.id, sender: value.sender, createdAt: value.createdAt });
      else open.delete(key);
      cursor = revision + 1;
    }
  };
  const check = async ([key, request]: [string, OpenRequest]): Promise<void> => {
    if (signal.aborted) return;
    open.delete(key);
    open.set(key, request);
    const stored = await readRequest(context, request.sender, request.id);
    if (stored === undefined || (await advance(context, stored.value)).end !== undefined) open.delete(key);
  };

  return repeat({ delay: INTERVAL_MS, signal, onError }, async () => {
    await readChanges();
    await mapConcurrent([...open].slice(0, MAX_CHECKS), CONCURRENCY, check);
    const now = Date.now();
    const oldest = [...open.values()].reduce((earliest, { createdAt }) => Math.min(earliest, createdAt), now);
    onSwept(open.size, now - oldest);
  });
}
