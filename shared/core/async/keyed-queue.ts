/** Keeps the work of one process from competing with itself, for example for one row. */
import { TransientMap } from "./transient-map.ts";

/** Runs `work` once all earlier work with the same key has ended. `work` must not queue more under that key and wait for it. */
export type KeyedQueue = <T>(key: string, work: () => Promise<T>) => Promise<T>;

/** A key uses memory only while it has work. The queue is unbounded, so callers must limit their concurrency. */
export function createKeyedQueue(): KeyedQueue {
  const latest = new TransientMap<string, Promise<unknown>>();
  return (key, work) => {
    const result = (latest.get(key) ?? Promise.resolve()).then(work, work);
    latest.set(key, result);
    const forget = (): void => {
      if (latest.get(key) === result) latest.delete(key);
    };
    result.then(forget, forget);
    return result;
  };
}
