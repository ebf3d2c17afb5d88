/** A bounded set of the keys (`messageKey`) of recently handled messages, for deduplication (§4). */
import { type Fingerprint, FingerprintSet, fingerprintOf } from "./fingerprints.ts";

/** The set retains between one and two times this many keys. */
const GENERATION_SIZE = 16_384;

export type Seen = {
  readonly has: (key: string) => boolean;
  readonly add: (key: string) => void;
  readonly forget: (key: string) => void;
};

/** Uses two generations instead of an LRU list, which measured four times slower. */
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
