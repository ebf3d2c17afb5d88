/** Lets the items of one key that arrive together share one piece of work, such as the write of a row. */
import { createKeyedQueue } from "./keyed-queue.ts";

export type KeyedBatches<Item, Result> = {
  /** With `delayMs`, the item waits up to that long for another, and goes with that. */
  readonly add: (key: string, item: Item, delayMs?: number) => Promise<Result>;
  /** Ends all delays, and waits for those batches. Never rejects. */
  readonly flush: () => Promise<void>;
};

type Batch<Item, Result> = {
  readonly items: Item[];
  readonly results: Promise<readonly Result[]>;
  readonly start: () => void;
  timer?: NodeJS.Timeout;
};

/** `run` returns one result for each item. A key's batches run one after another, and its items keep their order. */
export function createKeyedBatches<Item, Result>(
  run: (items: readonly Item[]) => Promise<readonly Result[]>,
): KeyedBatches<Item, Result> {
  const inOrder = createKeyedQueue();
  const collecting = new Map<string, Batch<Item, Result>>();

  const open = (key: string): Batch<Item, Result> => {
    const due = Promise.withResolvers<void>();
    const results = inOrder(key, async () => {
      await due.promise;
      collecting.delete(key);
      clearTimeout(batch.timer);
      return run(batch.items);
    });
    const batch: Batch<Item, Result> = { items: [], results, start: due.resolve };
    collecting.set(key, batch);
    return batch;
  };

  return {
    add: async (key, item, delayMs = 0) => {
      const batch = collecting.get(key) ?? open(key);
      const index = batch.items.push(item) - 1;
      if (delayMs === 0) batch.start();
      else batch.timer ??= setTimeout(batch.start, delayMs);
      return (await batch.results)[index] as Result;
    },
    flush: async () => {
      const batches = [...collecting.values()];
      for (const { start } of batches) start();
      await Promise.allSettled(batches.map(({ results }) => results));
    },
  };
}
