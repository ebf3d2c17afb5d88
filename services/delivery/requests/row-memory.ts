/**
 * Remembers rows that this process has last read or written, so that a change needs no read.
 *
 * Invariant: another process may have changed a remembered row. It is therefore only the basis of a compare-and-set, and
 * never the answer to a caller.
 */
import { LRUCache } from "lru-cache";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";

export type RowMemory<T> = {
  readonly get: (key: string) => Row<T> | undefined;
  /** Without a row, it forgets the key. */
  readonly set: (key: string, row: Row<T> | undefined) => void;
};

type Entry<T> = { readonly row: Row<T>; readonly connection: number };

/** `maxCharacters` limits the rows' total length as JSON. */
export function createRowMemory<T>(connectionChanges: () => number, maxCharacters: number): RowMemory<T> {
  const sizeCalculation = ({ row }: Entry<T>): number => JSON.stringify(row.value).length;
  const entries = new LRUCache<string, Entry<T>>({ maxSize: maxCharacters, sizeCalculation });
  return {
    get: (key) => {
      const entry = entries.get(key);
      return entry?.connection === connectionChanges() ? entry.row : undefined;
    },
    set: (key, row) => {
      if (row === undefined) entries.delete(key);
      else entries.set(key, { row, connection: connectionChanges() });
    },
  };
}
