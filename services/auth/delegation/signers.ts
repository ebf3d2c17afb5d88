/** Registers the keys that sign handles and session grants. Their private halves exist only in a process's memory. */
import { LRUCache } from "lru-cache";
import { addAnchor, readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import type { Anchor, AnchorRole } from "../../../shared/delegation/contract/anchors.ts";
import { MAX_SESSION_SECONDS } from "../../../shared/delegation/contract/sessions.ts";
import { keyIdOf } from "../../../shared/delegation/client/artifacts.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import type { DelegationDeps } from "./dependencies.ts";
import { limitLifetime } from "../../../shared/core/keys/lifetimes.ts";

/** How long a key may sign. Its trust anchor stays valid longer, until the last artifact that it signed expires. */
const SIGNING_SECONDS = 86_400;
const MAX_CACHED_KEYS = 1000;

/** `names` are the endpoints that the key may sign for. `artifactSeconds` is the maximum lifetime of what it signs. */
type KeyUse = { readonly role: AnchorRole; readonly names: string[]; readonly artifactSeconds: number };

export function certifyKey(
  deps: DelegationDeps,
  owner: Caller,
  publicKey: string,
  { role, names, artifactSeconds }: KeyUse,
): Promise<Anchor> {
  const validFrom = Math.floor(deps.now() / 1000);
  return addAnchor(deps.ledger, {
    keyId: keyIdOf(publicKey),
    publicKey,
    owner: dotForm(owner.principal),
    lifecycleUid: owner.uid,
    roles: [role],
    scope: { [role]: names },
    validFrom,
    validTo: validFrom + limitLifetime(SIGNING_SECONDS) + artifactSeconds,
  });
}

/** Returns a key with which the auth service signs an actor's artifacts for these endpoints. */
export type SigningKeys = (issuer: Caller, endpoints: readonly string[]) => Promise<SigningKey>;

export const createHandleKeys = (deps: DelegationDeps): SigningKeys =>
  createKeys(deps, "handles", deps.maxHandleSeconds);

export const createSessionKeys = (deps: DelegationDeps): SigningKeys =>
  createKeys(deps, "sessions", MAX_SESSION_SECONDS);

function createKeys(deps: DelegationDeps, role: AnchorRole, artifactSeconds: number): SigningKeys {
  const keys = new LRUCache<string, SigningKey>({ max: MAX_CACHED_KEYS });
  const isUsable = async ({ publicKey }: SigningKey): Promise<boolean> => {
    const anchor = await readAnchor(deps.ledger, keyIdOf(publicKey));
    return (
      anchor !== undefined && anchor.revokedAt === undefined && anchor.validTo > deps.now() / 1000 + artifactSeconds
    );
  };
  return async (issuer, endpoints) => {
    const names = [...new Set(endpoints)].toSorted();
    const id = [issuer.uid, ...names].join(" ");
    const cached = keys.get(id);
    if (cached !== undefined && (await isUsable(cached))) return cached;
    const key = newKey("user");
    await certifyKey(deps, issuer, key.publicKey, { role, names, artifactSeconds });
    keys.set(id, key);
    return key;
  };
}
