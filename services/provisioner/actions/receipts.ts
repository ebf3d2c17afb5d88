/**
 * Signs the receipt of priced work that the provisioner ends, for which the endpoint signs none (§13.10).
 *
 * Invariant: a key is a trust anchor, for one endpoint's receipts, before it signs. Its seed exists only in memory.
 */
import { LRUCache } from "lru-cache";
import type { GoalOutcome } from "../../../shared/actions/contract/goal.ts";
import { readDecision } from "../../../shared/actions/server/facts.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { keyIdOf } from "../../../shared/delegation/client/artifacts.ts";
import { receiptSigner } from "../../../shared/delegation/governed/receipts.ts";
import { addAnchor, readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { GovernedTrait } from "../../../shared/endpoints/contract/schema/traits.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { createKeyedTaskQueue } from "../../../shared/identity/server/keyed-queue.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import type { Journal } from "./context.ts";
import type { Accepted } from "./finish.ts";

export type ReceiptKeys = { readonly principal: Principal; readonly keyFor: (endpoint: string) => Promise<SigningKey> };

/** A receipt stays valid after its key expires. */
const KEY_SECONDS = 7 * 86_400;
const MARGIN_SECONDS = 3600;
const MAX_KEYS = 256;

export function receiptKeys(anchors: LedgerStore, principal: Principal): ReceiptKeys {
  const [keys, enqueue] = [new LRUCache<string, SigningKey>({ max: MAX_KEYS }), createKeyedTaskQueue()];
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

/** Returns `undefined` unless the command has a price. */
export async function forcedReceipt(
  journal: Journal,
  work: Accepted,
  outcome: GoalOutcome,
): Promise<string | undefined> {
  const { space, self, contracts, receipts } = journal;
  const { endpoint } = work;
  if (receipts === undefined || isCoreEndpoint(endpoint)) return undefined;
  const isPriced = (await contracts.refresh(endpoint)).some(
    ({ document: { name, traits = [] } }) =>
      name === work.fact.request.op.command && traits.some(({ urn }) => urn === GovernedTrait.Priced),
  );
  // A cached acceptance lacks the arguments.
  const fact = isPriced ? await readDecision(journal, work) : undefined;
  if (fact?.decision !== "accepted" || fact.sourceSeq !== work.fact.sourceSeq) return undefined;
  const me = { space, principal: receipts.principal };
  return receiptSigner(await receipts.keyFor(endpoint), { me }, { ...self, endpoint })(fact, outcome);
}
