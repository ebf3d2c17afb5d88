/**
 * Backs up and restores checkpoints and endpoints' own records. Timers are not saved, because the provisioner schedules
 * every waiting checkpoint again when it starts.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { StoredEntry } from "../broker/storage/reads.ts";
import { kvKeyOf } from "../protocol/base/broker-subjects.ts";
import { spaceNames } from "../protocol/base/names.ts";
import { RECORD_KINDS } from "../protocol/ledger/record-kinds.ts";
import { isCustomRecordKey } from "../protocol/records/endpoint-records.ts";
import { currentRows } from "./rows.ts";

/** Launch records are left out, because no spawn continues after a restore. */
const MANAGER_KINDS: readonly string[] = ["epname", "personas"];

const STATE_KINDS = Object.entries(RECORD_KINDS)
  .filter(([, kind]) => ("writer" in kind ? kind.writer : kind.spec) === "state-writer")
  .map(([name]) => name);

/** In the order of saving: answers follow the checkpoints that refer to them. */
const KINDS = [...MANAGER_KINDS, ...STATE_KINDS.filter((kind) => kind !== "answer"), "answer"];

export async function* endpointStateRows(nc: NatsConnection, space: string): AsyncGenerator<StoredEntry> {
  const { records } = spaceNames(space).bucket;
  for (const kind of KINDS) yield* currentRows(nc, records, `${kind}.>`);
  for await (const entry of currentRows(nc, records, "*.record.>")) {
    if (isCustomRecordKey(kvKeyOf(records, entry.subject) ?? "")) yield entry;
  }
}

/** A restore assigns new revisions, so a status can no longer name the spec that it observed. */
export function restoredRow(value: object): object {
  return "observedSpecRevision" in value ? { ...value, observedSpecRevision: 0 } : value;
}
