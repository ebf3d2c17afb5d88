/** A ledger view that records each step and pauses it until the scheduler picks it. */
import type * as fc from "fast-check";
import type { LedgerBucket, LedgerStore } from "../../../shared/identity/server/store.ts";

export function stepped(store: LedgerStore, scheduler: fc.Scheduler): LedgerStore {
  const step = async <T>(label: string, run: () => Promise<T>): Promise<T> => {
    await scheduler.schedule(Promise.resolve(), label);
    return run();
  };
  return {
    read: (bucket, key) => step(`read ${key}`, () => store.read(bucket, key)),
    create: (bucket, key, value) => step(`create ${key}`, () => store.create(bucket, key, value)),
    cas: (bucket, key, value, revision) => step(`cas ${key}`, () => store.cas(bucket, key, value, revision)),
    scan: (asked, pick) => step(`scan ${asked.family}`, () => store.scan(asked, pick)),
    keys: (bucket, filter) => step(`keys ${filter}`, () => store.keys(bucket, filter)),
  };
}

/** A write that took place. */
export type ObservedWrite = { readonly bucket: LedgerBucket; readonly key: string; readonly value: object };

/** Reports each write before any other step can run. */
export function observeWrites(store: LedgerStore, onWrite: (written: ObservedWrite) => void): LedgerStore {
  return {
    ...store,
    create: async (bucket, key, value) => {
      const revision = await store.create(bucket, key, value);
      onWrite({ bucket, key, value });
      return revision;
    },
    cas: async (bucket, key, value, pinned) => {
      const revision = await store.cas(bucket, key, value, pinned);
      onWrite({ bucket, key, value });
      return revision;
    },
  };
}
