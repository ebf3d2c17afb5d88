/**
 * Read-modify-write for one JSON row of a bucket, using a leader read and compare-and-set.
 *
 * An unreadable row is never overwritten, because a newer version may have written it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { isConflict } from "../errors.ts";
import { isKvTombstone, leaderLast } from "./reads.ts";
import type { Writer } from "./write.ts";
import { CotalError, ErrorCode, Outcome } from "../../contract/errors.ts";
import { encodeJson, parseJson } from "../../contract/json.ts";
import { kvKey } from "../../contract/broker-subjects.ts";
import { bucketStream } from "../../contract/names.ts";

/** Maximum attempts when the compare-and-set conflicts. */
const ATTEMPTS = 8;

export type JsonRow = { readonly value: unknown; readonly revision: number; readonly deleted: boolean };

/** Reads a row from the stream leader. Its `value` is `undefined` if it was deleted or is not valid JSON. */
export async function readJson(nc: NatsConnection, bucket: string, key: string): Promise<JsonRow | undefined> {
  const entry = await leaderLast(nc, bucketStream(bucket), kvKey(bucket, key));
  if (entry === undefined) return undefined;
  const deleted = isKvTombstone(entry.headers);
  return { value: deleted ? undefined : parseJson(entry.data), revision: entry.seq, deleted };
}

function current({ value, deleted }: JsonRow, key: string): unknown {
  if (value === undefined && !deleted) throw unreadableRowError(key);
  return value;
}

export function unreadableRowError(key: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `row ${key} cannot be parsed and was left unchanged`, {
    outcome: Outcome.NotExecuted,
    next: "a newer version may have written it: run that version, or remove the row",
  });
}

/** Updates a row, retrying on conflict. `change` returns the new value, or `undefined` to leave the row unchanged. */
export async function changeJson<T extends object>(
  nc: NatsConnection,
  writer: Writer,
  location: { readonly bucket: string; readonly key: string },
  change: (current: unknown) => T | undefined,
): Promise<T | undefined> {
  const stream = bucketStream(location.bucket);
  const subject = kvKey(location.bucket, location.key);
  for (let attempt = 1; ; attempt += 1) {
    const found = await readJson(nc, location.bucket, location.key);
    const next = change(found === undefined ? undefined : current(found, location.key));
    if (next === undefined) return undefined;
    const bytes = encodeJson(next);
    try {
      if (found === undefined) await writer.create(stream, subject, bytes);
      else await writer.cas(stream, subject, bytes, found.revision);
      return next;
    } catch (error) {
      if (!isConflict(error) || attempt === ATTEMPTS) throw error;
    }
  }
}
