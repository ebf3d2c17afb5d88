/**
 * The trust program's part in backup and restore. It mints a credential for each backup or restore and copies the owner
 * secret, from which owner tokens are derived.
 *
 * A restore marks `restoring.json` as "writing" and creates keys and accounts. Once the data is written and verified,
 * it marks the file as "proved" and publishes the space, by writing the `space.json` files that let daemons open it.
 *
 * Invariants
 * 1. A restore generates new keys, so earlier credentials are invalid.
 * 2. A space is never published while "writing", so no daemon sees partial data.
 * 3. The owner secret and the development issuer's user ID (its OIDC subject) are restored, so that users keep their
 *    identities. Neither can sign anything.
 */
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { formatCreds } from "../../shared/identity/keys/creds.ts";
import { AuthFile } from "../../shared/identity/keys/auth-folder.ts";
import {
  ProvisionerFile,
  assertNotBeingRemoved,
  createPrivate,
  readOrCreateUid,
  readTrustFile,
  readTrustJson,
  trustPaths,
  writePrivate,
} from "../../shared/identity/keys/folder.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { KeyFile, parseSecret } from "../../shared/identity/keys/daemon-folder.ts";
import { systemOwner } from "../../shared/identity/keys/owner.ts";
import type { KeyedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { type SpaceTrust, appendIssued } from "./space-trust.ts";
import { CredentialLifetime } from "../../shared/core/keys/lifetimes.ts";

/** File names in a backup folder; see `shared/backup/format.ts`. */
const OWNER_SECRET = "owner.secret";
const DEV_PERSON = "dev-person";

const RestoreRecord = z.strictObject({
  v: z.literal(1),
  /** Digest of the backup's manifest. */
  digest: z.string(),
  phase: z.enum(["writing", "proved"]),
  /** Public nkeys of the credentials of this and any interrupted attempt. Revoked once the restore is verified. */
  users: z.array(z.string()),
});
type RestoreRecord = z.infer<typeof RestoreRecord>;

const recordPath = (state: string, space: string): string =>
  join(trustPaths(state).spaceTrust(space), "restoring.json");

function readRecord(state: string, space: string): RestoreRecord | undefined {
  return readTrustJson(recordPath(state, space), RestoreRecord);
}

export function assertNoUnfinishedRestore(state: string, space: string): void {
  if (readRecord(state, space)?.phase !== "writing") return;
  throw new CotalError(ErrorCode.FailedPrecondition, `a restore of ${space} was started here and has not finished`, {
    outcome: Outcome.NotExecuted,
    next: "run cotal restore FOLDER again; it starts from the beginning",
  });
}

/** True if any daemon can open this space. */
function isPublished(state: string, space: string): boolean {
  return DAEMON_NAMES.some((daemon) => existsSync(join(trustPaths(state).keys(daemon, space), KeyFile.Space)));
}

export type RestoreProgress = { readonly phase: RestoreRecord["phase"] };

/** Runs before any key is generated. Idempotent. */
export function beginRestore(state: string, space: string, folder: string, digest: string): RestoreProgress {
  assertNotBeingRemoved(state, space);
  const before = readRecord(state, space);
  const isFullyPublished = existsSync(join(trustPaths(state).provisioner(space), ProvisionerFile.Space));
  // An earlier run verified this backup but stopped before publishing the space, so only that step remains.
  if (before?.phase === "proved" && before.digest === digest && !isFullyPublished) return { phase: "proved" };
  if (isPublished(state, space)) {
    throw new CotalError(ErrorCode.AlreadyExists, `space ${space} already exists in ${state}`, {
      outcome: Outcome.NotExecuted,
      next: "restore into a new state directory with --state DIR",
    });
  }
  const backupSecret = readTrustFile(join(folder, OWNER_SECRET), (text) => parseSecret(text.trim())).toString("hex");
  const storedSecret = createPrivate(
    join(trustPaths(state).provisioner(space), ProvisionerFile.OwnerSecret),
    () => backupSecret,
  );
  if (storedSecret !== backupSecret) {
    throw new CotalError(ErrorCode.FailedPrecondition, `${state} holds the keys of another space named ${space}`, {
      outcome: Outcome.NotExecuted,
      next: "choose a new state directory with --state DIR",
    });
  }
  const subjectPath = join(folder, DEV_PERSON);
  if (existsSync(subjectPath)) {
    createPrivate(join(trustPaths(state).auth(space), AuthFile.DevPerson), () =>
      readFileSync(subjectPath, "utf8").trim(),
    );
  }
  writeRecord(state, space, { v: 1, digest, phase: "writing", users: before?.users ?? [] });
  return { phase: "writing" };
}

/** Marks the restore as verified. Returns the user keys to revoke. */
export function endRestore(state: string, space: string): readonly string[] {
  const current = readRecord(state, space);
  if (current === undefined) {
    throw new CotalError(ErrorCode.FailedPrecondition, `no restore of ${space} was started in ${state}`, {
      outcome: Outcome.NotExecuted,
      next: "run cotal restore FOLDER",
    });
  }
  writeRecord(state, space, { ...current, phase: "proved" });
  return current.users;
}

function writeRecord(state: string, space: string, row: RestoreRecord): void {
  writePrivate(recordPath(state, space), JSON.stringify(row));
}

/** Copies the values from which user identities are derived into a backup folder. */
export function exportOwnerIdentity(state: string, { space, ownerSecret }: SpaceTrust, folder: string): void {
  writePrivate(join(folder, OWNER_SECRET), ownerSecret.toString("hex"));
  const subjectPath = join(trustPaths(state).auth(space), AuthFile.DevPerson);
  if (existsSync(subjectPath)) writePrivate(join(folder, DEV_PERSON), readFileSync(subjectPath, "utf8"));
}

/** Writes a credential for one backup or restore. The caller deletes the file. */
export async function mintBackupCredential(
  ...args: Parameters<typeof mintStoreCredential>
): Promise<{ readonly creds: string; readonly owner: string }> {
  const [state, { space }, , purpose] = args;
  const { text, owner } = await mintStoreCredential(...args);
  const creds = join(trustPaths(state).space(space), "operator", `${purpose}.creds`);
  writePrivate(creds, text);
  return { creds, owner };
}

/** Returns the text of a credential that can read the store for a backup, or write it for a restore. */
export async function mintStoreCredential(
  state: string,
  trust: SpaceTrust,
  auth: KeyedAuthMode,
  purpose: "backup" | "restore",
  nowSeconds: number,
): Promise<{ readonly text: string; readonly owner: string }> {
  const { space, keys, ownerSecret } = trust;
  const paths = trustPaths(state);
  const uid = readOrCreateUid(join(paths.spaceTrust(space), `${purpose}.uid`));
  const owner = systemOwner(ownerSecret, space);
  const holder = { principal: principal(owner, purpose), uid };
  const user = newKey("user");
  const expires = nowSeconds + CredentialLifetime.Task;
  const { jwt } = await mintUser({
    profile: purpose === "backup" ? "backup-reader" : "space-restorer",
    scope: { space, holder, inboxNonce: generateNonce(randomBytes) },
    account: Account.Store,
    accountKey: keys.store.publicKey,
    signer: keys.storeSigner,
    userKey: user.publicKey,
    expires,
    limits: { subs: 100, payload: -1 },
  });
  if (purpose === "backup") {
    // `reads: false` means that this identity gets no read list.
    const entry = { ...holder.principal, uid, credentialId: user.publicKey, expires, reads: false };
    appendIssued(state, space, auth, nowSeconds, entry);
  } else {
    const current = readRecord(state, space);
    if (current !== undefined) writeRecord(state, space, { ...current, users: [...current.users, user.publicKey] });
  }
  return { text: formatCreds(jwt, user), owner };
}
