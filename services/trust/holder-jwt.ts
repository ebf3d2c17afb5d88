/** Signs the JWT with which the launcher receives the operator's requests while a space sleeps. The launcher has the key. */
import { randomBytes } from "node:crypto";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { PROFILES } from "../../shared/profiles/matrix.ts";
import { type SpaceTrust, ensureOperatorCredential } from "./space-trust.ts";

/** The caller must hold `withTrustLock`. */
export async function mintHolderJwt(
  state: string,
  trust: SpaceTrust,
  userKey: string,
  nowSeconds: number,
): Promise<string> {
  const { space, keys, ownerSecret } = trust;
  // The file may have expired while nothing ran, and a program could then not even connect.
  await ensureOperatorCredential(state, trust, "user", nowSeconds);
  const { view } = readCredsFile(trustPaths(state).operatorCreds(space));
  const { jwt } = await mintUser({
    profile: "request-holder",
    scope: {
      space,
      holder: {
        principal: principal(systemOwner(ownerSecret, space), "launcher"),
        uid: generateLifecycleUid(randomBytes),
      },
      inboxNonce: generateNonce(randomBytes),
      operator: { principal: view.principal, uid: view.uid },
    },
    account: Account.Front,
    accountKey: keys.front.publicKey,
    signer: keys.frontSigner,
    userKey,
    expires: nowSeconds + PROFILES["request-holder"].lifeSeconds,
    limits: { subs: 100, payload: -1 },
  });
  return jwt;
}
