/** Shares the result of a read between the requests of one second. */
import { LRUCache } from "lru-cache";
import { upToEntries } from "../cache-limit.ts";

export type RecentReads<T> = { readonly get: (key: string) => Promise<T>; readonly forget: (key: string) => void };

const CACHE = { ...upToEntries(1000), ttl: 1000 };

export function createRecentReads<T>(read: (key: string) => Promise<T>): RecentReads<T> {
  const results = new LRUCache<string, Promise<T>>(CACHE);
  const forget = (key: string): void => void results.delete(key);
  return {
    forget,
    get: (key) => {
      const known = results.get(key);
      if (known !== undefined) return known;
      const result = read(key);
      results.set(key, result);
      result.catch(() => forget(key));
      return result;
    },
  };
}
