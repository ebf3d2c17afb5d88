/** Limits concurrent work per key. An idle key uses no memory. */
export type KeyedLimiter = {
  /** Acquires a slot, or returns false if the key is at its limit. */
  readonly acquire: (key: string) => boolean;
  readonly release: (key: string) => void;
};

export function createKeyedLimiter(limit: number): KeyedLimiter {
  const counts = new Map<string, number>();
  return {
    acquire: (key) => {
      const count = counts.get(key) ?? 0;
      if (count >= limit) return false;
      counts.set(key, count + 1);
      return true;
    },
    release: (key) => {
      const count = (counts.get(key) ?? 1) - 1;
      if (count === 0) counts.delete(key);
      else counts.set(key, count);
    },
  };
}
