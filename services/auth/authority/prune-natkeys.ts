/**
 * Prunes evidence rows (§13.1). Each connection leaves a `natkey.` row, which is not needed once its JWT has expired.
 * A row's KV key (`key`) is `natkey.<userKey>`, where `userKey` is the connection's public nkey.
 *
 * Invariants
 * 1. Only the primary prunes, and only rows past `exp` plus the clock tolerance. The purge is a
 *    compare-and-set, so a row that changed in the meantime stays.
 * 2. Rows are read from the leader in write order, in bounded batches with pauses between them. The startup check is
 *    bounded in rows and in time, and removes nothing. The primary's first scan checks the rows that it did not reach.
 * 3. A corrupt row fails startup or stops a running primary. No later row is removed, because whatever wrote it may have
 *    written more.
 * 4. Rows with a `service` field, which record an endpoint instance's connection, are kept regardless of `exp` and
 *    counted separately. Only service retirement, which is not implemented, may remove them.
 */
import { pause } from "../../../shared/core/async/wait.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { BucketRow, RowPage } from "../../../shared/core/broker/storage/reads.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { RandomBytes } from "../../../shared/core/contract/principals.ts";
import { EvidenceRow, userKeyOf } from "../../../shared/identity/rows/actors.ts";

export type Evidence = {
  /** Reads a page of rows from the leader, in write order. */
  readonly page: (fromSeq: number | undefined, limit: number) => Promise<RowPage>;
  /** Throws `conflict` unless the row is still at this sequence. */
  readonly purge: (userKey: string, seq: number) => Promise<unknown>;
};

export type PruneEvent =
  | { readonly kind: "batch"; readonly seen: number; readonly pruned: number }
  /** Reports the number of service rows and how long ago the oldest other row expired. */
  | { readonly kind: "scan-finished"; readonly service: number; readonly oldestExpiredSeconds: number }
  /** A scan failed. The next one starts from the beginning. */
  | { readonly kind: "failed"; readonly cause: unknown }
  | { readonly kind: "stopped" };

export type PruneDeps = {
  readonly space: string;
  readonly evidence: Evidence;
  readonly isPrimary: () => boolean;
  /** Called once on a corrupt row, after which pruning stops. The caller must step down. */
  readonly onBadRow: (cause: CotalError) => void;
  readonly onEvent: (event: PruneEvent) => void;
  /** Epoch milliseconds. */
  readonly now: () => number;
  readonly random: RandomBytes;
  /** Interval between scans, before jitter. */
  readonly everyMs?: number;
};

/** How long a row outlives its JWT, because the broker expires connections by its own clock. */
export const TOLERANCE_SECONDS = 60;
/** A batch is read sequentially, then purged in parallel. */
export const BATCH_ROWS = 256;
/** The maximum number of rows that the startup check reads. */
export const CHECK_ROWS = 2048;
/**
 * The process signs nobody in until the startup check has ended. Each row takes one round trip to the leader, so on a
 * busy cluster `CHECK_ROWS` rows would take minutes.
 */
export const CHECK_MS = 2000;
/** The startup check looks at the time after each page. */
export const CHECK_PAGE_ROWS = 16;
/** Pause between batches, to limit broker load. It still allows over 1,000 rows per second. */
const PAUSE_MS = 100;
const SCAN_INTERVAL_MS = 5 * 60_000;
/** Keeps different spaces from scanning at the same time. */
const JITTER = 0.2;

type ParsedRow =
  | { readonly kind: "evidence"; readonly userKey: string; readonly seq: number; readonly exp: number }
  | { readonly kind: "service" }
  /** A KV delete marker, left by a deleted or expired row. */
  | { readonly kind: "marker" };

/** The startup check. Throws `failed-precondition` at the first corrupt row. */
export async function checkEvidence({
  space,
  evidence,
  now,
}: Pick<PruneDeps, "space" | "evidence" | "now">): Promise<void> {
  const deadline = now() + CHECK_MS;
  let cursor: number | undefined;
  for (let remaining = CHECK_ROWS; remaining > 0; remaining -= CHECK_PAGE_ROWS) {
    const page = await evidence.page(cursor, Math.min(remaining, CHECK_PAGE_ROWS));
    for (const row of page.rows) parseRow(row, space);
    if (page.cursor === undefined || now() >= deadline) return;
    ({ cursor } = page);
  }
}

export function startEvidencePruning(deps: PruneDeps): { readonly stop: () => Promise<void> } {
  const stopping = new AbortController();
  const ended = run(deps, stopping.signal);
  return {
    stop: async () => {
      stopping.abort();
      await ended;
      deps.onEvent({ kind: "stopped" });
    },
  };
}

async function run(deps: PruneDeps, stopping: AbortSignal): Promise<void> {
  while (!stopping.aborted) {
    try {
      await scanAndPrune(deps, stopping);
    } catch (cause) {
      if (cause instanceof BadRow) return deps.onBadRow(cause);
      deps.onEvent({ kind: "failed", cause });
    }
    await pause(jittered(deps), stopping);
  }
}

async function scanAndPrune(deps: PruneDeps, stopping: AbortSignal): Promise<void> {
  let cursor: number | undefined;
  let service = 0;
  let oldestExpiredSeconds = 0;
  while (!stopping.aborted && deps.isPrimary()) {
    const page = await deps.evidence.page(cursor, BATCH_ROWS);
    const now = Math.floor(deps.now() / 1000);
    const rows = page.rows.map((row) => parseRow(row, deps.space)).filter(({ kind }) => kind !== "marker");
    const expired = rows.flatMap((row) => (row.kind === "evidence" && row.exp + TOLERANCE_SECONDS <= now ? [row] : []));
    service += rows.filter(({ kind }) => kind === "service").length;
    for (const { exp } of expired) oldestExpiredSeconds = Math.max(oldestExpiredSeconds, now - exp);
    const pruned = await Promise.all(expired.map(({ userKey, seq }) => purge(deps.evidence, userKey, seq)));
    deps.onEvent({ kind: "batch", seen: rows.length, pruned: pruned.filter(Boolean).length });
    if (page.cursor === undefined) return deps.onEvent({ kind: "scan-finished", service, oldestExpiredSeconds });
    ({ cursor } = page);
    await pause(PAUSE_MS, stopping);
  }
}

/** Returns false, leaving the row, if it changed after it was read. */
async function purge(evidence: Evidence, userKey: string, seq: number): Promise<boolean> {
  try {
    await evidence.purge(userKey, seq);
    return true;
  } catch (error) {
    if (isConflict(error)) return false;
    throw error;
  }
}

/** Throws `BadRow` if the row is invalid or belongs to another space. */
function parseRow({ key, seq, kind, data }: BucketRow, space: string): ParsedRow {
  if (kind === "marker") return { kind };
  const bad = (reason: string): BadRow => new BadRow(space, key, reason);
  const userKey = userKeyOf(key);
  if (userKey === undefined) throw bad("its key is not a user key");
  const row = EvidenceRow.safeParse(parseJson(data)).data;
  if (row === undefined) throw bad("it does not parse");
  if (row.space !== space) throw bad("it belongs to another space");
  if (!("service" in row)) return { kind: "evidence", userKey, seq, exp: row.exp };
  if (row.service.connection.userNkey !== userKey) throw bad("its connection has another key");
  return { kind: "service" };
}

class BadRow extends CotalError {
  constructor(space: string, key: string, reason: string) {
    super(ErrorCode.FailedPrecondition, `the evidence row ${key} of space ${space} is corrupt: ${reason}`, {
      next: "find out what else writes to the space's auth bucket, put a delete marker over the row, and restart the auth service",
    });
  }
}

function jittered({ random, everyMs = SCAN_INTERVAL_MS }: PruneDeps): number {
  const fraction = (random(1)[0] ?? 0) / 255;
  return everyMs * (1 - JITTER + 2 * JITTER * fraction);
}
