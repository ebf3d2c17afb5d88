/** Connects the trust program to a space's store, with a short-lived credential that is never written to disk. */
import { randomBytes } from "node:crypto";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { PROFILES } from "../../shared/profiles/matrix.ts";
import type { SpaceTrust } from "./space-trust.ts";
import { connectSystem } from "./system-account.ts";

/** Calls `run` with a new connection, and closes it afterwards. */
export async function withStoreConnection<T>(
  server: string,
  { space, keys, ownerSecret }: SpaceTrust,
  profile: "stream-creator" | "stream-mover",
  run: (connection: Connection) => Promise<T>,
): Promise<T> {
  const user = newKey("user");
  const holder = {
    principal: principal(systemOwner(ownerSecret, space), "trust"),
    uid: generateLifecycleUid(randomBytes),
  };
  const { jwt } = await mintUser({
    profile,
    scope: { space, holder, inboxNonce: generateNonce(randomBytes) },
    account: Account.Store,
    accountKey: keys.store.publicKey,
    signer: keys.storeSigner,
    userKey: user.publicKey,
    expires: nowSeconds() + PROFILES[profile].lifeSeconds,
    limits: { subs: 100, payload: -1 },
  });
  const connection = await connectSystem(server, { view: readUserJwt(jwt), jwt, sign: user.sign });
  try {
    return await run(connection);
  } finally {
    await connection.close();
  }
}
