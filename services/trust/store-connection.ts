/** Connects the trust program to a space, with short-lived credentials that are never written to disk. */
import { randomBytes } from "node:crypto";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import type { Credential } from "../../shared/identity/keys/creds.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { PROFILES } from "../../shared/profiles/matrix.ts";
import type { SpaceTrust } from "./space-trust.ts";
import { connectSystem } from "./system-account.ts";

/** Calls `run` with a new connection, and closes it afterwards. */
export async function withStoreConnection<T>(
  server: string,
  trust: SpaceTrust,
  profile: "stream-creator" | "stream-mover",
  run: (connection: Connection) => Promise<T>,
): Promise<T> {
  const connection = await connectSystem(server, await mintOwnCredential(trust, profile, Account.Store));
  try {
    return await run(connection);
  } finally {
    await connection.close();
  }
}

/** `inboxes` are those that a `delivery-watcher` may subscribe to. */
export async function mintOwnCredential(
  { space, keys, ownerSecret }: SpaceTrust,
  profile: "stream-creator" | "stream-mover" | "delivery-watcher",
  account: typeof Account.Front | typeof Account.Store,
  inboxes: readonly string[] = [],
): Promise<Credential> {
  const user = newKey("user");
  const holder = {
    principal: principal(systemOwner(ownerSecret, space), "trust"),
    uid: generateLifecycleUid(randomBytes),
  };
  const { jwt } = await mintUser({
    profile,
    scope: { space, holder, inboxNonce: generateNonce(randomBytes), inboxes },
    account,
    accountKey: keys[account].publicKey,
    signer: account === Account.Front ? keys.frontSigner : keys.storeSigner,
    userKey: user.publicKey,
    expires: nowSeconds() + PROFILES[profile].lifeSeconds,
    limits: { subs: 100 + inboxes.length, payload: -1 },
  });
  return { view: readUserJwt(jwt), jwt, sign: user.sign };
}
