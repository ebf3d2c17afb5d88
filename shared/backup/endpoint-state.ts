/**
 * Backs up and restores checkpoints and endpoints' own records. Timers are not saved, because the provisioner schedules
 * every waiting checkpoint again when it starts.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type StoredEntry, isKvTombstone } from "../broker/storage/reads.ts";
import { streamState } from "../broker/streams/ensure.ts";
import { kvKeyOf } from "../protocol/base/broker-subjects.ts";
import { bucketStream, spaceNames } from "../protocol/base/names.ts";
import { parseRecordKey } from "../protocol/ledger/record-kinds.ts";
import { isCustomRecordKey } from "../protocol/records/endpoint-records.ts";
import { retryWhileLeaderless, storedMessages } from "./messages.ts";

/** Each pass reads only what was written during the previous one. */
const MAX_PASSES = 20;

/** Launch records are left out, because no spawn continues after a restore. */
const MANAGER_KINDS: readonly unknown[] = ["epname", "personas"];

const isEndpointState = (key: string): boolean =>
  isCustomRecordKey(key) ||
  MANAGER_KINDS.includes(parseRecordKey(key)?.kind) ||
  parseRecordKey(key)?.writer === "state-writer";

/** Yields each row once. An update moves a row to the end of the stream, so the scan follows the end as it grows. */
export async function* endpointStateRows(nc: NatsConnection, space: string): AsyncGenerator<StoredEntry> {
  const { records } = spaceNames(space).bucket;
  const stream = bucketStream(records);
  const seen = new Set<string>();
  for (let pass = 0, readUpTo = 0; pass < MAX_PASSES; pass += 1) {
    const { lastSeq } = await retryWhileLeaderless(() => streamState(nc, stream));
    if (lastSeq <= readUpTo) return;
    for await (const entry of storedMessages(nc, stream, readUpTo + 1, lastSeq)) {
      const key = kvKeyOf(records, entry.subject) ?? "";
      if (!isEndpointState(key) || seen.has(key) || isKvTombstone(entry.headers)) continue;
      seen.add(key);
      yield entry;
    }
    readUpTo = lastSeq;
  }
}

/** A restore assigns new revisions, so a status can no longer name the spec that it observed. */
export function restoredRow(key: string, value: object): object {
  return isEndpointState(key) && "observedSpecRevision" in value ? { ...value, observedSpecRevision: 0 } : value;
}
