/**
 * Runs tasks with the same key one at a time, in arrival order.
 *
 * A key uses memory only while it has tasks. The queue is unbounded, so callers must limit their concurrency.
 */
export type KeyedTaskQueue = <T>(key: string, run: () => Promise<T>) => Promise<T>;

export function createKeyedTaskQueue(): KeyedTaskQueue {
  const tails = new Map<string, Promise<unknown>>();
  return (key, run) => {
    const previous = tails.get(key) ?? Promise.resolve();
    const result = previous.then(run, run);
    // A failure does not affect the next task.
    const tail = result
      .catch(() => undefined)
      .finally(() => {
        if (tails.get(key) === tail) tails.delete(key);
      });
    tails.set(key, tail);
    return result;
  };
}
