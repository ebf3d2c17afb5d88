/**
 * Live credentials for the safety tests. The provisioner mints clients, and daemons are minted from the keys in the
 * state directory.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { encodeUser } from "@nats-io/jwt";
import type { NatsConnection } from "@nats-io/transport-node";
import { type Account } from "../../../shared/core/contract/permission-row.ts";
import { type BuiltProfile, type ScopeOf } from "../../../shared/profiles/matrix.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../../shared/core/contract/principals.ts";
import { AuthFile } from "../../../shared/identity/keys/auth-folder.ts";
import { type Credential } from "../../../shared/identity/keys/creds.ts";
import { ProvisionerFile, readOrCreateKey, trustPaths } from "../../../shared/identity/keys/folder.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import type { Person } from "../../profiles/expected/kit.ts";
import type { TestSpace } from "../spaces/space.ts";
import { readUserJwt } from "../../../shared/identity/keys/user-jwt.ts";

export const personOf = ({ view }: Credential): Person => ({
  owner: view.principal.owner,
  actor: view.principal.actor,
  uid: view.uid,
  connId: view.connId,
});

type AccountKeys = { readonly accountKey: string; readonly signer: SigningKey };

/** The keys that sign users of one of a space's accounts. */
export function accountKeys(space: Pick<TestSpace, "state">, name: string, account: Account): AccountKeys {
  const paths = trustPaths(space.state);
  if (account === "system") {
    return {
      accountKey: readOrCreateKey(paths.systemKey, "account").publicKey,
      signer: readOrCreateKey(paths.systemSigner, "account"),
    };
  }
  if (account === "auth") {
    const own = readOrCreateKey(join(paths.spaceTrust(name), "auth.nk"), "account");
    return { accountKey: own.publicKey, signer: own };
  }
  const file = account === "front" ? ProvisionerFile.FrontSigner : ProvisionerFile.StoreSigner;
  return {
    accountKey: readOrCreateKey(join(paths.spaceTrust(name), `${account}.nk`), "account").publicKey,
    signer: readOrCreateKey(join(paths.provisioner(name), file), "account"),
  };
}

/** A daemon's own credential in one account, from the matrix. */
export async function daemonCredential<Name extends BuiltProfile>(
  space: Pick<TestSpace, "state">,
  profile: Name,
  account: Account,
  scope: ScopeOf<Name>,
): Promise<Credential> {
  // In the auth account, the broker sends any other key to the callout.
  const calloutKey = join(trustPaths(space.state).auth(scope.space), AuthFile.CalloutUser);
  const user = account === "auth" ? readOrCreateKey(calloutKey, "user") : newKey("user");
  const { jwt } = await mintUser({
    profile,
    scope,
    account,
    ...accountKeys(space, scope.space, account),
    userKey: user.publicKey,
    expires: Math.floor(Date.now() / 1000) + 600,
    limits: { subs: -1, payload: -1 },
  });
  return { view: readUserJwt(jwt), jwt, sign: user.sign };
}

/** An unregistered holder for daemon credentials minted here. */
export function freshHolder(owner: string, actor: string) {
  return {
    holder: { principal: principal(owner, actor), uid: generateLifecycleUid(randomBytes) },
    inboxNonce: generateNonce(randomBytes),
  };
}

/**
 * An unrestricted front account connection. It can publish what no profile may, so that tests can check the receiver's
 * own validation.
 */
export async function frontRoot(space: TestSpace, name: string): Promise<NatsConnection> {
  const user = newKey("user");
  const { accountKey, signer } = accountKeys(space, name, "front");
  const jwt = await encodeUser("root", user.publicKey, signer.pair, { issuer_account: accountKey });
  const fresh = freshHolder(`u_${"r".repeat(26)}`, "root");
  return space.connect({
    view: { ...fresh.holder, inboxNonce: fresh.inboxNonce } as unknown as Credential["view"],
    jwt,
    sign: user.sign,
  });
}
