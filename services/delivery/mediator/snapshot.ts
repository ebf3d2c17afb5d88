/**
 * Reads a page of raw bucket rows for the client to validate.
 *
 * Rows are untrusted. A value that is invalid JSON, nested too deeply or too large for a reply becomes `null`. Page
 * size is measured after serialising, because that can exceed the stored size.
 */
import type { BucketKey } from "../../../shared/core/contract/names.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { RowPageRequest } from "../../../shared/core/broker/storage/reads.ts";
import { isBounded } from "../../../shared/core/contract/canonical.ts";
import type { Mediator } from "./dependencies.ts";
import { SNAPSHOT_BYTES, maxReplyBytes } from "./reply-limits.ts";

export type SnapshotRow = { readonly key: string; readonly revision: number; readonly value: unknown };

export type Snapshot = {
  readonly rows: readonly SnapshotRow[];
  /** Where the next page begins; absent on the last. */
  readonly cursor?: number;
};

export async function snapshot(mediator: Mediator, bucket: BucketKey, request: RowPageRequest): Promise<Snapshot> {
  const page = await bucketOf(mediator, bucket).page(request);
  const maxBytes = maxReplyBytes(mediator, SNAPSHOT_BYTES);
  const rows: SnapshotRow[] = [];
  let bytes = 0;
  for (const { key, seq, kind, data } of page.rows) {
    if (kind !== "value") continue;
    const row = { key, revision: seq, value: serialisableOrNull(parseJson(data)) };
    const size = Buffer.byteLength(JSON.stringify(row));
    // The cursor is a sequence: the next page begins at the row that did not fit.
    if (bytes + size > maxBytes && rows.length > 0) return { rows, cursor: seq };
    bytes += size;
    rows.push(size > maxBytes ? { ...row, value: null } : row);
  }
  return { rows, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}

const serialisableOrNull = (value: unknown): unknown => (value !== undefined && isBounded(value) ? value : null);
