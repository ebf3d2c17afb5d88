/**
 * A view of the ledger for one short operation, which does not read a row again that it has already read or written.
 *
 * A remembered row can be out of date. Use the view only for steps that end in a compare-and-set on the row that they
 * depend on, and never for a check that must follow a write.
 *
 * Invariant: a failed write forgets every row, so a retry after a conflict reads from the leader.
 */
import type { LedgerBucket, LedgerStore, RawRow } from "./store.ts";

export type OperationStore = LedgerStore & {
  /** Saves the read of a row that the operation is about to create. If the row exists, creating it is a conflict. */
  readonly expectAbsent: (bucket: LedgerBucket, key: string) => void;
};

export function operationStore(ledger: LedgerStore): OperationStore {
  const rows = new Map<string, RawRow>();
  const remember = async (bucket: LedgerBucket, key: string, value: object, write: Promise<number>) => {
    try {
      const revision = await write;
      rows.set(`${bucket} ${key}`, { kind: "value", revision, value });
      return revision;
    } catch (error) {
      rows.clear();
      throw error;
    }
  };
  return {
    ...ledger,
    expectAbsent: (bucket, key) => void rows.set(`${bucket} ${key}`, { kind: "absent" }),
    read: async (bucket, key) => {
      const row = rows.get(`${bucket} ${key}`) ?? (await ledger.read(bucket, key));
      rows.set(`${bucket} ${key}`, row);
      return row;
    },
    create: (bucket, key, value) => remember(bucket, key, value, ledger.create(bucket, key, value)),
    cas: (bucket, key, value, revision) => remember(bucket, key, value, ledger.cas(bucket, key, value, revision)),
  };
}
