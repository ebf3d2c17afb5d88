/** A bounded set of the keys (`messageKey`) of recently handled messages, for deduplication (§4). */
import { type Fingerprint, FingerprintSet, fingerprintOf } from "./fingerprints.ts";

/** The set retains between one and two times this many keys. */
const GENERATION_SIZE = 16_384;

export type Seen = {
  readonly has: (key: string) => boolean;
  readonly add: (key: string) => void;
  readonly forget: (key: string) => void;
};

/**
 * Keys go into a young set. When it is full, it replaces the old set, whose keys are forgotten. A hit in the old set
 * copies the key to the young one. An LRU list measured four times slower.
 */
export function createSeen(generationSize = GENERATION_SIZE): Seen {
  let young = new FingerprintSet();
  let old = new FingerprintSet();
  const add = (fingerprint: Fingerprint): void => {
    young.add(fingerprint);
    if (young.size < generationSize) return;
    old = young;
    young = new FingerprintSet();
  };
  return {
    has: (key) => {
      const fingerprint = fingerprintOf(key);
      if (young.has(fingerprint)) return true;
      if (!old.has(fingerprint)) return false;
      add(fingerprint);
      return true;
    },
    add: (key) => add(fingerprintOf(key)),
    forget: (key) => {
      for (const generation of [young, old]) generation.delete(fingerprintOf(key));
    },
  };
}
