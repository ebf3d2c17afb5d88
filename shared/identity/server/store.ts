/**
 * The ledger's storage interface: leader reads, scans, create and compare-and-set.
 *
 * Invariant: every write is a create or a compare-and-set on the revision that was read. A read alone never decides a
 * race (§13.9).
 */
import type { z } from "zod";
import type { Row } from "../../core/broker/storage/bucket.ts";
import { isConflict } from "../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { withFastPath } from "../../core/contract/hot-schema.ts";
import { isPrunable } from "../rows/families.ts";

/** The unvalidated result of a read. `marker` is a KV delete or purge marker. */
export type RawRow =
  | { readonly kind: "absent" }
  | { readonly kind: "marker"; readonly revision: number }
  | { readonly kind: "value"; readonly revision: number; readonly value: unknown };

/** The buckets that the ledger writes (§13.1). `auth` holds grants, gates and credentials. */
export type LedgerBucket = "auth" | "records" | "acl";
/** `sessions` is read-only here, because it is written with a separate credential (§10). */
export type ReadBucket = LedgerBucket | "sessions";

/** The buckets that support consistent scans. */
export type ScannedBucket = "auth" | "records";

export type Scan = {
  readonly bucket: ScannedBucket;
  /** The key pattern to scan: `prefix.*`. */
  readonly family: string;
  /**
   * A row in the same bucket that was written after every row the scan must see, such as the frozen gate. Replicas
   * apply writes in order, so one that has this revision has all the earlier rows.
   */
  readonly after: { readonly key: string; readonly revision: number };
};

export type FoundRow = Exclude<RawRow, { readonly kind: "absent" }>;

export type LedgerStore = {
  readonly read: (bucket: ReadBucket, key: string) => Promise<RawRow>;
  /** Throws `conflict` if the key has, or ever had, a value. */
  readonly create: (bucket: LedgerBucket, key: string, value: object) => Promise<number>;
  /** Throws `conflict` unless the row is at `revision`. */
  readonly cas: (bucket: LedgerBucket, key: string, value: object, revision: number) => Promise<number>;
  /**
   * Maps every matching row through `pick`, and throws rather than return a partial result. `pick` must be pure,
   * because it may be called more than once per row.
   */
  readonly scan: <T>(query: Scan, pick: (key: string, row: FoundRow) => T | undefined) => Promise<readonly T[]>;
  /** Lists all keys that match a filter such as `prefix.*` and have a value, using leader reads. */
  readonly keys: (bucket: LedgerBucket, filter: string) => Promise<readonly string[]>;
};

/** Maximum concurrent reads or writes in a bulk operation. */
export const LEDGER_CONCURRENCY = 256;

export type { Row };

/** Reads and validates a row. Throws `failed-precondition` if it is invalid, or if a permanent row has been deleted. */
export async function readRow<Schema extends z.ZodType>(
  store: Pick<LedgerStore, "read">,
  bucket: ReadBucket,
  key: string,
  schema: Schema,
): Promise<Row<z.output<Schema>> | undefined> {
  return parseLedgerRow(bucket, key, await store.read(bucket, key), schema);
}

/** Validates a raw row. Throws like `readRow`. */
export function parseLedgerRow<Schema extends z.ZodType>(
  bucket: ReadBucket,
  key: string,
  raw: RawRow,
  schema: Schema,
): Row<z.output<Schema>> | undefined {
  if (raw.kind === "absent") return undefined;
  if (raw.kind === "marker") {
    if (isPrunable(bucket, key)) return undefined;
    throw corrupt(key, "was deleted, but rows of this kind are permanent");
  }
  const parsed = withFastPath(schema).safeParse(raw.value);
  if (!parsed.success) throw corrupt(key, parsed.error.issues[0]?.message ?? "does not parse");
  return { value: parsed.data, revision: raw.revision };
}

/** The error for a row that is damaged or contradicts its key. */
export function corrupt(key: string, reason: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the ledger row ${key} ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "the row is corrupt; compare it with a backup, or restore the space",
  });
}

/** Replaces the row that was read, or creates one if none was. Throws `conflict` if another writer got there first. */
export function putRow(
  store: Pick<LedgerStore, "create" | "cas">,
  bucket: LedgerBucket,
  key: string,
  value: object,
  found: { readonly revision: number } | undefined,
): Promise<number> {
  return found === undefined ? store.create(bucket, key, value) : store.cas(bucket, key, value, found.revision);
}

export async function createOrRead<Schema extends z.ZodType>(
  store: LedgerStore,
  bucket: LedgerBucket,
  key: string,
  schema: Schema,
  value: z.output<Schema> & object,
): Promise<Row<z.output<Schema>> & { readonly created: boolean }> {
  try {
    return { value, revision: await store.create(bucket, key, value), created: true };
  } catch (error) {
    if (!isConflict(error)) throw error;
    const found = await readRow(store, bucket, key, schema);
    if (found === undefined) throw error;
    return { ...found, created: false };
  }
}
