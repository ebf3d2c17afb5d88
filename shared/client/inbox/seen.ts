/**
 * A bounded set of recently handled messages, for deduplication (§4).
 *
 * The key is (kind, sender, id), so one sender cannot suppress another's message. An empty id has no key.
 */
import { digestOf } from "../../protocol/base/canonical.ts";
import type { Delivery } from "../../protocol/chat/message.ts";

/** The set retains between one and two times this many keys. */
const GENERATION_SIZE = 16_384;
/** Longer ids are hashed, so that senders cannot inflate memory use. */
const MAX_ID_LENGTH = 200;

export type Seen = {
  readonly has: (key: string) => boolean;
  readonly add: (key: string) => void;
  readonly forget: (key: string) => void;
};

/** Uses two generations instead of an LRU list, which measured four times slower. */
export function createSeen(generationSize = GENERATION_SIZE): Seen {
  let young = new Set<string>();
  let old = new Set<string>();
  const add = (key: string): void => {
    young.add(key);
    if (young.size < generationSize) return;
    old = young;
    young = new Set();
  };
  return {
    has: (key) => {
      if (young.has(key)) return true;
      if (!old.has(key)) return false;
      add(key);
      return true;
    },
    add,
    forget: (key) => {
      young.delete(key);
      old.delete(key);
    },
  };
}

/** Returns `undefined` for a message without an id. */
export function seenKey({ kind, from, message: { id } }: Delivery): string | undefined {
  if (id === "") return undefined;
  return `${kind} ${from} ${id.length > MAX_ID_LENGTH ? digestOf(new TextEncoder().encode(id)) : id}`;
}
