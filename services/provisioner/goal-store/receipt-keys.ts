/**
 * The keys with which the provisioner signs receipts.
 *
 * Invariant: a key is a trust anchor, for one endpoint's receipts, before it signs. Its seed exists only in memory.
 */
import { LRUCache } from "lru-cache";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { keyIdOf } from "../../../shared/delegation/client/artifacts.ts";
import { addAnchor, readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";

export type ReceiptKeys = { readonly principal: Principal; readonly keyFor: (endpoint: string) => Promise<SigningKey> };

/** A receipt stays valid after its key expires. */
const KEY_SECONDS = 7 * 86_400;
const MARGIN_SECONDS = 3600;
const MAX_KEYS = 256;

export function receiptKeys(anchors: LedgerStore, principal: Principal): ReceiptKeys {
  const [keys, enqueue] = [new LRUCache<string, SigningKey>({ max: MAX_KEYS }), createKeyedQueue()];
  const keyFor = async (endpoint: string): Promise<SigningKey> => {
    const [cached, now] = [keys.get(endpoint), nowSeconds()];
    const anchor = cached && (await readAnchor(anchors, keyIdOf(cached.publicKey)));
    if (cached && anchor && anchor.revokedAt === undefined && now + MARGIN_SECONDS < anchor.validTo) return cached;
    const key = newKey("user");
    await addAnchor(anchors, {
      keyId: keyIdOf(key.publicKey),
      publicKey: key.publicKey,
      owner: dotForm(principal),
      roles: ["receipts"],
      scope: { receipts: [endpoint] },
      validFrom: now,
      validTo: now + KEY_SECONDS,
    });
    keys.set(endpoint, key);
    return key;
  };
  return { principal, keyFor: (endpoint) => enqueue(endpoint, () => keyFor(endpoint)) };
}
