/** Backs up and restores the roles' limits for each caller. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { recordFilter } from "../../shared/endpoints/rows/record-kinds.ts";
import { RoleLimitsRow, roleLimitsKey } from "../../shared/requests/rows.ts";

export const ROLE_LIMITS_FILE = "role-limits.jsonl";

export async function* roleLimitLines(nc: NatsConnection, space: string): AsyncGenerator<RoleLimitsRow> {
  for await (const { subject, data } of currentRows(nc, spaceNames(space).bucket.records, recordFilter("rolelimits"))) {
    const row = parseStored(subject, RoleLimitsRow, parseJson(data));
    if (row.perCaller !== undefined || row.keepsText !== undefined) yield row;
  }
}

export async function restoreRoleLimits(nc: NatsConnection, folder: string, manifest: Manifest): Promise<void> {
  const records = bucketOf({ store: nc, space: manifest.space }, "records");
  for await (const row of readLinesIfSaved(folder, manifest, ROLE_LIMITS_FILE, RoleLimitsRow))
    await records.put(roleLimitsKey(row.role), row, { ifRevision: 0 });
}
