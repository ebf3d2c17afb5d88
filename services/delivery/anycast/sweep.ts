/**
 * Periodically scans the KV rows that record which role requests were taken or cancelled (§8.1). Finishes work
 * interrupted by a crash, and removes a row one day after first seeing that its request has left the queue (`offAt`).
 *
 * Invariants
 * 1. The row of a queued request is never removed. A request has left the queue for good if the stream leader does not
 *    have it, its sequence is below the stream's first, or the stream was recreated.
 * 2. A row is never removed while it lists notices (`owed`) that have yet to be sent to the request's sender.
 * 3. Updates and removals are conditional on the row's revision, so several processes can sweep at once.
 */
import { repeat } from "../../../shared/core/async/retry.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { epochToken, parseAnycastKey } from "../../../shared/messaging/contract/anycast.ts";
import type { Notices } from "./notices.ts";
import type { Requests } from "./takes.ts";
import type { AnycastStore, ScannedRequestRow } from "./store.ts";

const SWEEP_EVERY_MS = 10 * 60_000;
export const ROW_RETENTION_MS = 24 * 3600_000;
const CONCURRENCY = 16;

export type AnycastSweepDeps = {
  readonly store: AnycastStore;
  readonly requests: Pick<Requests, "finish">;
  readonly notices: Pick<Notices, "settle">;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

export type AnycastSweepResult = {
  readonly rows: number;
  readonly removed: number;
  readonly unreadable: number;
  readonly failed: number;
  /** Requests that are taken and still queued, by role. */
  readonly taken: ReadonlyMap<string, number>;
  /** The first failure. */
  readonly cause?: unknown;
};

/** Sweeps every row once. Throws only if the scan itself fails. */
export async function sweepAnycast(deps: AnycastSweepDeps): Promise<AnycastSweepResult> {
  const { store } = deps;
  const { created, firstSeq } = await store.queue();
  const queue = { epoch: epochToken(created), firstSeq };
  const tally = { rows: 0, removed: 0, unreadable: 0, failed: 0 };
  const taken = new Map<string, number>();
  let cause: unknown;
  const running = new Set<Promise<void>>();
  for await (const scanned of store.rows()) {
    tally.rows += 1;
    const task = sweepRow(deps, queue, scanned)
      .then(
        (outcome) => {
          if (outcome === "queued") countTaken(taken, scanned);
          else if (outcome !== "kept") tally[outcome] += 1;
        },
        (thrown: unknown) => {
          tally.failed += 1;
          cause ??= thrown;
        },
      )
      .finally(() => running.delete(task));
    running.add(task);
    if (running.size >= CONCURRENCY) await Promise.race(running);
  }
  await Promise.all(running);
  return { ...tally, taken, ...(cause === undefined ? {} : { cause }) };
}

/** `epoch` is the stream's creation time, as in row keys. A row with another epoch is from an earlier stream. */
type Queue = { readonly epoch: string; readonly firstSeq: number };

async function sweepRow(
  { store, requests, notices, now }: AnycastSweepDeps,
  queue: Queue,
  { key, revision, row }: ScannedRequestRow,
): Promise<"kept" | "queued" | "removed" | "unreadable"> {
  const parsedKey = parseAnycastKey(key);
  if (row === "unreadable" || parsedKey === undefined) return "unreadable";
  const { epoch, seq } = parsedKey;
  if (row.owed.length > 0) {
    await notices.settle(key);
    return "kept";
  }
  if (row.state === "cancelled" && row.removal === "pending") {
    await requests.finish({ key, revision, row });
    return "kept";
  }
  if (epoch === queue.epoch && seq >= queue.firstSeq && (await store.request(seq)) !== undefined) return "queued";
  try {
    // The request has left the queue. The first sweep to notice starts the retention period.
    if (row.offAt === undefined) {
      await store.cas(key, { ...row, offAt: now() }, revision);
      return "kept";
    }
    // Setting the clock back only delays the removal.
    if (now() - row.offAt < ROW_RETENTION_MS) return "kept";
    await store.remove(revision);
    return "removed";
  } catch (error) {
    if (isCode(error, ErrorCode.Conflict)) return "kept";
    throw error;
  }
}

function countTaken(taken: Map<string, number>, { row }: ScannedRequestRow): void {
  if (row !== "unreadable" && row.state === "taken") taken.set(row.role, (taken.get(row.role) ?? 0) + 1);
}

export function startAnycastSweep(
  sweep: () => Promise<void>,
  everyMs = SWEEP_EVERY_MS,
): { readonly stop: () => Promise<void> } {
  const stopping = new AbortController();
  const loop = repeat({ delay: everyMs, signal: stopping.signal }, sweep);
  return {
    stop: async () => {
      stopping.abort();
      await loop;
    },
  };
}
