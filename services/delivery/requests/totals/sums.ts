/**
 * Writes a shard's sums from its pages.
 *
 * Invariant: the pages are read after the sums that a write replaces. So a slow process cannot store older sums over newer ones.
 */
import { LRUCache } from "lru-cache";
import { retryOnConflict } from "../../../../shared/core/broker/errors.ts";
import { parseStored } from "../../../../shared/core/broker/storage/bucket.ts";
import { leaderLastSeq } from "../../../../shared/core/broker/storage/leader.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import type { TotalLine } from "../../../../shared/requests/contract/totals.ts";
import { mergeLines } from "../../../../shared/requests/totals/lines.ts";
import {
  type Shard,
  UsagePageRow,
  UsageSumsRow,
  usagePagesOf,
  usageSumsKey,
} from "../../../../shared/requests/totals/rows.ts";
import { MAX_WRITE_ATTEMPTS } from "../context.ts";
import type { CursorStore } from "../cursors.ts";
import { type Entry, readRows } from "../lookup/read.ts";
import { fitIntoRow } from "./size-limits.ts";

/** The sums of each page of a shard, by subject, as of a revision. */
type PageSums = {
  readonly connection: number;
  readonly revision: number;
  readonly pages: ReadonlyMap<string, readonly TotalLine[]>;
};

const CACHE = { maxSize: 100_000, ttl: 3_600_000, ttlAutopurge: true } as const;

export class SumsWriter {
  readonly #store: CursorStore;
  /** With it, a batch reads only the pages that have changed. */
  readonly #cache = new LRUCache<string, PageSums>({
    ...CACHE,
    sizeCalculation: ({ pages }) => pages.values().reduce((count, lines) => count + lines.length, 1),
  });

  constructor(store: CursorStore) {
    this.#store = store;
  }

  /** Does nothing if the sums are final already. */
  update(shard: Shard, { isFinal = false } = {}): Promise<void> {
    const { records } = this.#store;
    const key = usageSumsKey(shard);
    return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
      const stored = await records.read(key, UsageSumsRow);
      if (stored?.value.isFinal === true) return;
      const { pages } = await this.#readPages(shard);
      const row: UsageSumsRow = { v: 1, lines: fitIntoRow(mergeLines([...pages.values()].flat())), isFinal };
      // Equal sums are written too, so that a slow process's write conflicts, and so that their time is that of the last change.
      await records.put(key, row, { ifRevision: stored?.revision });
    });
  }

  async #readPages(shard: Shard): Promise<PageSums> {
    const { nc, records, connectionChanges } = this.#store;
    const [connection, filter] = [connectionChanges(), records.subject(usagePagesOf(shard))];
    const cached = this.#cache.get(filter);
    const known = cached?.connection === connection ? cached : undefined;
    const pages = new Map(known?.pages);
    let revision = known?.revision ?? 0;
    const onEntry = ({ subject, seq, data }: Entry): boolean => {
      revision = seq;
      // The marker of a removed page is empty. The sums are final by then, so the write will conflict.
      if (data.length === 0) return true;
      const { entries } = parseStored(subject, UsagePageRow, parseJson(data));
      pages.set(subject, mergeLines(Object.values(entries).map(({ line }) => line)));
      return true;
    };
    const lastSeq = await leaderLastSeq(nc, records.stream, filter);
    if (lastSeq > revision) await readRows(nc, { stream: records.stream, filter, after: revision, lastSeq, onEntry });
    const sums = { connection, revision, pages };
    this.#cache.set(filter, sums);
    return sums;
  }
}
