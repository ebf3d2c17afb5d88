/**
 * Mints the one secret of each daemon that has no signing keys: a credential that can only request that daemon's
 * working credentials.
 *
 * Invariants
 * 1. It is listed in `issued.json`, for the ledger, before it is written.
 * 2. The file is replaced atomically and keeps its lifecycle, so a running daemon can use the new one.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { PROFILES } from "../../shared/profiles/matrix.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { DEFAULT_LIMITS } from "../../shared/core/contract/space-settings.ts";
import { formatCreds } from "../../shared/identity/keys/creds.ts";
import { KeyFile, REQUESTER_FILE } from "../../shared/identity/keys/daemon-folder.ts";
import { type DaemonName, daemonsFor, hasSigningKeys } from "../../shared/identity/keys/daemons.ts";
import { readOrCreateUid, trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import { type SpaceTrust, appendIssued, isCurrent } from "./space-trust.ts";
import { limitLifetime } from "../../shared/core/keys/lifetimes.ts";

const PROFILE = "credential-requester";

/** Replaces each credential that is missing, damaged, past half its lifetime or signed by a rotated key. */
export async function ensureRequesterCredentials(
  state: string,
  { space, keys, ownerSecret }: SpaceTrust,
  auth: "static" | "user",
  nowSeconds: number,
  daemons: readonly DaemonName[] = daemonsFor(auth),
): Promise<void> {
  const lifeSeconds = limitLifetime(PROFILES[PROFILE].lifeSeconds);
  for (const daemon of daemons) {
    const folder = trustPaths(state).keys(daemon, space);
    const path = join(folder, REQUESTER_FILE);
    if (hasSigningKeys(daemon) || isCurrent(path, keys.frontSigner, lifeSeconds, nowSeconds)) continue;
    const user = newKey("user");
    const who = principal(systemOwner(ownerSecret, space), daemon);
    const uid = readOrCreateUid(join(folder, KeyFile.Uid));
    const expires = nowSeconds + lifeSeconds;
    const { jwt } = await mintUser({
      profile: PROFILE,
      scope: { space, holder: { principal: who, uid }, inboxNonce: generateNonce(randomBytes) },
      account: Account.Front,
      accountKey: keys.front.publicKey,
      signer: keys.frontSigner,
      userKey: user.publicKey,
      expires,
      limits: DEFAULT_LIMITS.agent,
    });
    // `reads` is false because a daemon has no read list.
    appendIssued(state, space, auth, nowSeconds, { ...who, uid, credentialId: user.publicKey, expires, reads: false });
    writePrivate(path, formatCreds(jwt, user));
  }
}
