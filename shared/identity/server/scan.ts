/**
 * Reads every ledger row under a key prefix without missing a recent write (§13.1). The auth service uses scanners,
 * which are JetStream consumers on dedicated connections. A static space uses leader reads.
 *
 * Invariants
 * 1. A consumer may run on a replica that lags. The caller therefore names a row (`after`) written later than all the
 *    rows that it needs. A scan that does not see that revision is retried a few times, then fails.
 * 2. Delete markers and invalid rows are passed to the caller to interpret.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../core/broker/storage/bucket.ts";
import { parseJson } from "../../core/contract/json.ts";
import { type StoredEntry, isKvTombstone, entriesAfter } from "../../core/broker/storage/reads.ts";
import type { ScannedEntry, Scanner } from "../../core/broker/consumers/scanner.ts";
import { kvKey, kvKeyOf } from "../../core/contract/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { Header } from "../../core/contract/headers.ts";
import { spaceNames } from "../../core/contract/names.ts";
import type { FoundRow, LedgerStore, Scan, ScannedBucket } from "./store.ts";

const MAX_ATTEMPTS = 10;
const PAUSE_MS = 100;

export function scanWithScanners(
  scanners: Readonly<Record<ScannedBucket, Scanner>>,
  space: string,
): LedgerStore["scan"] {
  return async (query, pick) => {
    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
      const found = await scanOnce(scanners[query.bucket], spaceNames(space).bucket[query.bucket], query, pick);
      if (found !== undefined) return found;
      await sleep(PAUSE_MS);
    }
    throw new CotalError(ErrorCode.Unavailable, `the replica that scans ${query.family} is behind the leader`, {
      outcome: Outcome.NotExecuted,
      next: "try again when all servers in the cluster are available",
    });
  };
}

/** Returns `undefined` if the replica has not caught up with `after`. */
async function scanOnce<T>(
  scanner: Scanner,
  bucket: string,
  { family, after }: Scan,
  pick: (key: string, row: FoundRow) => T | undefined,
): Promise<readonly T[] | undefined> {
  const found: T[] = [];
  let caughtUp = false;
  await scanner.scan([kvKey(bucket, family), kvKey(bucket, after.key)], (entry) => {
    const key = kvKeyOf(bucket, entry.subject) ?? "";
    if (key === after.key) {
      caughtUp ||= entry.seq >= after.revision;
      return;
    }
    const picked = pick(key, rawRow(entry));
    if (picked !== undefined) found.push(picked);
  });
  return caughtUp ? found : undefined;
}

/** Scans with one leader read per row. Suits the small ledger of a static space. */
export function scanWithLeaderReads(nc: NatsConnection, space: string): LedgerStore["scan"] {
  return async (query, pick) => {
    const bucket = bucketOf({ store: nc, space }, query.bucket);
    const found = [];
    for await (const entry of entriesAfter(nc, {
      stream: bucket.stream,
      filter: bucket.subject(query.family),
      after: 0,
    })) {
      const picked = pick(kvKeyOf(bucket.name, entry.subject) ?? "", rawRow(entry));
      if (picked !== undefined) found.push(picked);
    }
    return found;
  };
}

export function rawRow({
  seq,
  headers,
  data,
}: Pick<StoredEntry, "seq" | "data"> & Pick<ScannedEntry, "headers">): FoundRow {
  if (headers === "unreadable") return { kind: "value", revision: seq, value: undefined };
  if (isKvTombstone(headers)) return { kind: "marker", revision: seq };
  // Cotal sets a TTL only on delete markers, so a value with one is treated as corrupt.
  const hasTtl = headers?.has(Header.Ttl) === true;
  return { kind: "value", revision: seq, value: hasTtl ? undefined : parseJson(data) };
}
