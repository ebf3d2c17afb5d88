/** Pooled random bytes, so that one call to the system generator serves many tokens. */
import { randomFillSync } from "node:crypto";
import type { RandomBytes } from "./contract/principals.ts";

const POOL_BYTES = 4096;

export function pooledRandom(): RandomBytes {
  const pool = new Uint8Array(POOL_BYTES);
  let used = POOL_BYTES;
  return (count) => {
    if (count > POOL_BYTES) return randomFillSync(new Uint8Array(count));
    if (used + count > POOL_BYTES) {
      randomFillSync(pool);
      used = 0;
    }
    used += count;
    // Return a copy: the pool is refilled in place, and a view would expose other callers' bytes.
    return pool.slice(used - count, used);
  };
}
