/** Backs up and restores what a space publishes over A2A. */
import type { NatsConnection } from "@nats-io/transport-node";
import { ALL_PUBLICATIONS, PublicationRow, publicationKey } from "../../shared/a2a/rows.ts";
import type { Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";

export const PUBLICATIONS_FILE = "publications.jsonl";

export async function* publicationLines(nc: NatsConnection, space: string): AsyncGenerator<PublicationRow> {
  for await (const { subject, data } of currentRows(nc, spaceNames(space).bucket.records, ALL_PUBLICATIONS)) {
    const row = parseStored(subject, PublicationRow, parseJson(data));
    if (row.publication !== undefined) yield row;
  }
}

export async function restorePublications(nc: NatsConnection, folder: string, manifest: Manifest): Promise<void> {
  const records = bucketOf({ store: nc, space: manifest.space }, "records");
  for await (const row of readLinesIfSaved(folder, manifest, PUBLICATIONS_FILE, PublicationRow))
    await records.put(publicationKey(row.name), row, { ifRevision: 0 });
}

/** Every caller of a publication in the backup, as `owner.actor`. */
export async function publishedCallers(folder: string, manifest: Manifest): Promise<Set<string>> {
  const callers = new Set<string>();
  for await (const { publication } of readLinesIfSaved(folder, manifest, PUBLICATIONS_FILE, PublicationRow))
    for (const caller of publication?.callers ?? []) callers.add(caller);
  return callers;
}
