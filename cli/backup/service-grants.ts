/** Backs up and restores the history of services' callers. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { recordFilter, recordKey } from "../../shared/endpoints/rows/record-kinds.ts";
import { GrantHistoryRow } from "../../shared/user-services/rows.ts";

export const SERVICE_GRANTS_FILE = "service-grants.jsonl";

export async function* serviceGrantLines(nc: NatsConnection, space: string): AsyncGenerator<GrantHistoryRow> {
  const { records } = spaceNames(space).bucket;
  for await (const { subject, data } of currentRows(nc, records, recordFilter("servicegrants")))
    yield parseStored(subject, GrantHistoryRow, parseJson(data));
}

export async function restoreServiceGrants(nc: NatsConnection, folder: string, manifest: Manifest): Promise<void> {
  const records = bucketOf({ store: nc, space: manifest.space }, "records");
  for await (const row of readLinesIfSaved(folder, manifest, SERVICE_GRANTS_FILE, GrantHistoryRow)) {
    const key = recordKey("servicegrants", { endpoint: row.endpoint, uid: row.grantee.uid });
    await records.put(key, row, { ifRevision: 0 });
  }
}
