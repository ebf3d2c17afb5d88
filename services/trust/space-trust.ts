/**
 * Manages one space's account keys, provisioner files, revocation list and the operator's credential.
 *
 * Invariants
 * 1. The accounts' identity keys stay in the space's trust folder. The provisioner gets only signing keys.
 * 2. The trust program does not write the ledger, so it lists each credential that it mints in `issued.json`. The
 *    daemon that writes the ledger records them before it serves the space (§13.1).
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { AuthFile } from "../../shared/identity/keys/auth-folder.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { DEFAULT_LIMITS } from "../../shared/core/contract/space-settings.ts";
import { type SpaceKeys } from "./account-jwts.ts";
import { formatCreds, readCredsFile } from "../../shared/identity/keys/creds.ts";
import {
  ProvisionerFile,
  assertNotBeingRemoved,
  ensureFileText,
  readOrCreateKey,
  readOrCreateSecret,
  readOrCreateUid,
  readTrustFile,
  readTrustJson,
  trustPaths,
  writePrivate,
} from "../../shared/identity/keys/folder.ts";
import { assertNoCaseVariant } from "../../shared/identity/keys/space-case.ts";
import { IssuedList } from "../../shared/identity/keys/issued.ts";
import type { ProvisionerSpaceFile, KeyedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey, type SigningKey } from "../../shared/core/keys/keys.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import { limitLifetime, CredentialLifetime } from "../../shared/core/keys/lifetimes.ts";
import { jsonObject } from "../../shared/core/keys/nats-jwt.ts";
import type { CredentialView } from "../../shared/identity/keys/user-jwt.ts";
import { publishSubjects } from "../../shared/identity/keys/user-jwt.ts";
import { profileRows } from "../../shared/profiles/matrix.ts";
import { permissionsOf } from "../../shared/profiles/permissions.ts";

export type SpaceTrust = {
  readonly space: string;
  readonly keys: SpaceKeys;
  readonly ownerSecret: Buffer;
};

/** Reads or creates the keys of the space and of its provisioner. */
export function ensureSpaceTrust(state: string, space: string): SpaceTrust {
  assertNoCaseVariant(state, space);
  assertNotBeingRemoved(state, space);
  const paths = trustPaths(state);
  const trustFolder = paths.spaceTrust(space);
  const provisionerFolder = paths.provisioner(space);
  const keys: SpaceKeys = {
    front: readOrCreateKey(join(trustFolder, "front.nk"), "account"),
    store: readOrCreateKey(join(trustFolder, "store.nk"), "account"),
    auth: readOrCreateKey(join(trustFolder, "auth.nk"), "account"),
    frontSigner: readOrCreateKey(join(provisionerFolder, ProvisionerFile.FrontSigner), "account"),
    storeSigner: readOrCreateKey(join(provisionerFolder, ProvisionerFile.StoreSigner), "account"),
  };
  for (const file of [ProvisionerFile.Uid, ProvisionerFile.LedgerUid]) readOrCreateUid(join(provisionerFolder, file));
  return { space, keys, ownerSecret: readOrCreateSecret(join(provisionerFolder, ProvisionerFile.OwnerSecret)) };
}

/** Writes the files that let the provisioner start serving the space. Must be the last step of creating a space. */
export function publishSpace(state: string, { space, keys }: SpaceTrust, auth: KeyedAuthMode): void {
  const { front, store } = keys;
  const file: ProvisionerSpaceFile = { v: 1, front: front.publicKey, store: store.publicKey, auth };
  const folder = trustPaths(state).provisioner(space);
  ensureFileText(join(folder, ProvisionerFile.SpaceName), space);
  ensureFileText(join(folder, ProvisionerFile.Space), JSON.stringify(file));
}

/**
 * Replaces the operator's credential if it is missing, damaged or past half its lifetime. A revoked one is replaced
 * under a new lifecycle, so that the space can still be administered.
 */
export async function ensureOperatorCredential(
  state: string,
  trust: SpaceTrust,
  auth: KeyedAuthMode,
  nowSeconds: number,
): Promise<void> {
  const paths = trustPaths(state);
  const path = paths.operatorCreds(trust.space);
  const listPath = issuedPath(state, trust.space, auth);
  const uidPath = join(trustPaths(state).spaceTrust(trust.space), "operator.uid");
  const revoked = revokedUsers(state, trust.space);
  const existing = existingCredential(path);
  const lifeSeconds = limitLifetime(CredentialLifetime.Static);
  // If the file is missing or damaged, the list names the last credential.
  const lastKey = existing?.userKey ?? readIssued(listPath).findLast(({ actor }) => actor === "operator")?.credentialId;
  if (lastKey !== undefined && lastKey in revoked) writePrivate(uidPath, generateLifecycleUid(randomBytes));
  else if (
    existsSync(listPath) &&
    isCurrent(path, trust.keys.frontSigner, lifeSeconds, nowSeconds) &&
    allowsEveryCommand(path)
  )
    return;
  const user = newKey("user");
  const uid = readOrCreateUid(uidPath);
  const holder = { principal: principal(systemOwner(trust.ownerSecret, trust.space), "operator"), uid };
  const expires = nowSeconds + lifeSeconds;
  // A running command can use the new file only if its inbox prefix is unchanged.
  const inboxNonce = existing?.uid === uid ? existing.inboxNonce : generateNonce(randomBytes);
  const { jwt } = await mintUser({
    profile: "operator",
    scope: { space: trust.space, holder, inboxNonce },
    account: Account.Front,
    accountKey: trust.keys.front.publicKey,
    signer: trust.keys.frontSigner,
    userKey: user.publicKey,
    expires,
    limits: DEFAULT_LIMITS.agent,
    name: "operator",
  });
  const entry = { ...holder.principal, uid, credentialId: user.publicKey, expires };
  appendIssued(state, trust.space, auth, nowSeconds, entry);
  writePrivate(path, formatCreds(jwt, user));
}

/** `issued.json` is in the key folder of the daemon that writes the ledger. */
function issuedPath(state: string, space: string, auth: KeyedAuthMode): string {
  const paths = trustPaths(state);
  return auth === "user"
    ? join(paths.auth(space), AuthFile.Issued)
    : join(paths.provisioner(space), ProvisionerFile.Issued);
}

const readIssued = (path: string): IssuedList =>
  existsSync(path) ? readTrustFile(path, (text) => IssuedList.parse(JSON.parse(text))) : [];

/** Adds a credential to `issued.json`, and drops expired and revoked ones. */
export function appendIssued(
  state: string,
  space: string,
  auth: KeyedAuthMode,
  nowSeconds: number,
  entry: IssuedList[number],
): void {
  const path = issuedPath(state, space, auth);
  const revoked = revokedUsers(state, space);
  const valid = readIssued(path).filter(
    ({ expires, credentialId }) => expires > nowSeconds && !(credentialId in revoked),
  );
  writePrivate(path, JSON.stringify([...valid, entry]));
}

/** Returns `undefined` if the file is missing or damaged. */
export function existingCredential(path: string): CredentialView | undefined {
  try {
    return readCredsFile(path).view;
  } catch {
    return undefined;
  }
}

/** True if the file holds a credential from `signer` with between half and all of `lifeSeconds` left. */
export function isCurrent(path: string, signer: SigningKey, lifeSeconds: number, nowSeconds: number): boolean {
  try {
    const { jwt, view } = readCredsFile(path);
    const issuer = jsonObject(jwt.split(".")[1] ?? "")?.["iss"];
    const secondsLeft = (view.expires ?? 0) - nowSeconds;
    return issuer === signer.publicKey && secondsLeft > lifeSeconds / 2 && secondsLeft <= lifeSeconds;
  } catch {
    return false;
  }
}

const RevokedList = z.record(z.string(), z.number());

/** Maps each revoked user key to its revocation time in Unix seconds. */
function revokedUsers(state: string, space: string): Record<string, number> {
  return readTrustJson(join(trustPaths(state).spaceTrust(space), "revoked.json"), RevokedList) ?? {};
}

/** How long a revocation stays in the account JWT: twice the longest credential lifetime. */
const REVOCATION_TTL_SECONDS = 2 * CredentialLifetime.Static;

/**
 * The user keys that the broker must reject. Old revocations are omitted because their JWTs have expired, and the
 * account JWT must fit in one message (about 10,000 keys).
 */
export function activeRevocations(state: string, space: string, nowSeconds: number): string[] {
  const all = Object.entries(revokedUsers(state, space));
  return all.flatMap(([user, at]) => (nowSeconds - at > REVOCATION_TTL_SECONDS ? [] : [user]));
}

/** Saves revocations and returns the full list. Call it before updating the broker. */
export function addRevoked(state: string, space: string, users: readonly string[], nowSeconds: number) {
  const all = { ...revokedUsers(state, space), ...Object.fromEntries(users.map((user) => [user, nowSeconds])) };
  writePrivate(join(trustPaths(state).spaceTrust(space), "revoked.json"), JSON.stringify(all));
  return all;
}

/** A credential has the rights of the version that minted it, and an upgrade can add commands. */
function allowsEveryCommand(path: string): boolean {
  const { jwt, view } = readCredsFile(path);
  const allowed = publishSubjects(jwt);
  const scope = {
    space: view.space,
    holder: { principal: view.principal, uid: view.uid },
    inboxNonce: view.inboxNonce,
  };
  return permissionsOf(profileRows("operator", scope), Account.Front).pub.allow.every((subject) =>
    allowed.includes(subject),
  );
}
