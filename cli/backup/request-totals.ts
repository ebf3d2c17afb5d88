/** Backs up and restores the totals of requests. */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import type { Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { recordFilter } from "../../shared/endpoints/rows/record-kinds.ts";
import { UsagePageRow, UsageSumsRow } from "../../shared/requests/totals/rows.ts";

export const REQUEST_TOTALS_FILE = "request-totals.jsonl";

const TotalsLine = z.union([
  z.object({ key: z.string().startsWith("requsage."), row: UsagePageRow }),
  z.object({ key: z.string().startsWith("reqsums."), row: UsageSumsRow }),
]);
type TotalsLine = z.infer<typeof TotalsLine>;

/** Pages come first. If one is removed meanwhile, the saved sums are then the final ones. */
export async function* requestTotalsLines(nc: NatsConnection, space: string): AsyncGenerator<TotalsLine> {
  const { records } = spaceNames(space).bucket;
  for (const filter of [recordFilter("requsage"), recordFilter("reqsums")]) {
    for await (const { subject, data } of currentRows(nc, records, filter))
      yield parseStored(subject, TotalsLine, { key: kvKeyOf(records, subject), row: parseJson(data) });
  }
}

export async function restoreRequestTotals(nc: NatsConnection, folder: string, manifest: Manifest): Promise<void> {
  const records = bucketOf({ store: nc, space: manifest.space }, "records");
  for await (const { key, row } of readLinesIfSaved(folder, manifest, REQUEST_TOTALS_FILE, TotalsLine)) {
    // Restored requests have new revisions, which can be lower.
    if ("entries" in row) for (const entry of Object.values(row.entries)) entry.revision = 0;
    await records.put(key, row, { ifRevision: 0 });
  }
}
