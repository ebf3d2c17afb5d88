/**
 * Remembers the open requests' rows that this process has last read or written, so that a change needs no read.
 *
 * Invariant: another process may have changed a remembered row. It is therefore only the basis of a compare-and-set, and
 * never the answer to a caller.
 */
import { LRUCache } from "lru-cache";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";

export type RowMemory = {
  readonly get: (key: string) => Row<RequestRow> | undefined;
  readonly set: (key: string, row: Row<RequestRow> | undefined) => void;
};

type Entry = { readonly row: Row<RequestRow>; readonly connection: number };

const MAX_CHARACTERS = 8 * 2 ** 20;

export function createRowMemory(connectionChanges: () => number): RowMemory {
  const sizeCalculation = ({ row }: Entry): number => JSON.stringify(row.value).length;
  const entries = new LRUCache<string, Entry>({ maxSize: MAX_CHARACTERS, sizeCalculation });
  return {
    get: (key) => {
      const entry = entries.get(key);
      return entry?.connection === connectionChanges() ? entry.row : undefined;
    },
    set: (key, row) => {
      if (row === undefined || row.value.end !== undefined) entries.delete(key);
      else entries.set(key, { row, connection: connectionChanges() });
    },
  };
}
