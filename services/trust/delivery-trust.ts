/**
 * Mints the delivery service's two system-account credentials: one closes connections, and one lists subscriptions. The
 * service gets no signing key for that account, which would let it add accounts.
 *
 * Invariants
 * 1. A renewed credential keeps its lifecycle and inbox prefix, so a running daemon can use it when it next connects.
 * 2. Before a credential is written, it is listed in `issued.json`, from which a daemon records it in the ledger.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { ScopeOf } from "../../shared/profiles/matrix.ts";
import { Account, type HolderScope } from "../../shared/core/contract/permission-row.ts";
import { generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { formatCreds } from "../../shared/identity/keys/creds.ts";
import { DeliveryFile } from "../../shared/identity/keys/delivery-folder.ts";
import { readOrCreateUid, trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import type { BrokerTrust } from "./broker-trust.ts";
import { type SpaceTrust, existingCredential, appendIssued, isCurrent } from "./space-trust.ts";
import { limitLifetime, CredentialLifetime } from "../../shared/core/keys/lifetimes.ts";

type SystemProfile = "connection-evictor" | "membership-observer";
type SystemTrust = Pick<BrokerTrust, "system" | "systemSigner">;

/** Replaces each credential that is missing, damaged, past half its lifetime or signed by a rotated key. */
export async function ensureSystemCredentials(
  state: string,
  trust: SpaceTrust,
  broker: SystemTrust,
  auth: "static" | "user",
  nowSeconds: number,
): Promise<void> {
  const { front, store, auth: authAccount } = trust.keys;
  const spaceAccounts = [front, store, authAccount].map(({ publicKey }) => publicKey);
  const context = { state, trust, broker, auth, nowSeconds };
  await renewIfDue(context, DeliveryFile.Evictor, "connection-evictor", (scope) => ({ ...scope, spaceAccounts }));
  await renewIfDue(context, DeliveryFile.Observer, "membership-observer", (scope) => ({
    ...scope,
    frontAccount: front.publicKey,
  }));
}

type RenewalContext = {
  /** Path of the state directory. */
  readonly state: string;
  readonly trust: SpaceTrust;
  readonly broker: SystemTrust;
  readonly auth: "static" | "user";
  readonly nowSeconds: number;
};

async function renewIfDue<Name extends SystemProfile>(
  { state, trust: { space, ownerSecret }, broker, auth, nowSeconds }: RenewalContext,
  file: string,
  profile: Name,
  scopeOf: (scope: HolderScope) => ScopeOf<Name>,
): Promise<void> {
  const folder = trustPaths(state).delivery(space);
  const path = join(folder, file);
  const lifeSeconds = limitLifetime(CredentialLifetime.Static);
  if (isCurrent(path, broker.systemSigner, lifeSeconds, nowSeconds)) return;
  const existing = existingCredential(path);
  const user = newKey("user");
  const uid = readOrCreateUid(join(folder, DeliveryFile.Uid));
  const holder = { principal: principal(systemOwner(ownerSecret, space), "delivery"), uid };
  const expires = nowSeconds + lifeSeconds;
  const { jwt } = await mintUser<Name>({
    profile,
    scope: scopeOf({ space, holder, inboxNonce: existing?.inboxNonce ?? generateNonce(randomBytes) }),
    account: Account.System,
    accountKey: broker.system.publicKey,
    signer: broker.systemSigner,
    userKey: user.publicKey,
    expires,
    limits: { subs: 1000, payload: -1 },
  });
  appendIssued(state, space, auth, nowSeconds, {
    ...holder.principal,
    uid,
    credentialId: user.publicKey,
    expires,
    // A daemon gets no read list.
    reads: false,
  });
  writePrivate(path, formatCreds(jwt, user));
}
