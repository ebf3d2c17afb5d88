/**
 * Creates a space's key folder for each daemon listed in `shared/identity/keys/daemons.ts`.
 *
 * Invariants
 * 1. A daemon never gets an account's identity key. It gets either its own signing keys, or a credential with which to
 *    request its working credentials (`requester-trust.ts`).
 * 2. Keys are generated once. Later runs change nothing, and reject damaged files.
 */
import { join } from "node:path";
import { KeyFile } from "../../shared/identity/keys/daemon-folder.ts";
import { DAEMON_NAMES, type DaemonName, daemonsFor, hasSigningKeys } from "../../shared/identity/keys/daemons.ts";
import { ensureFileText, readOrCreateKey, readOrCreateUid, trustPaths } from "../../shared/identity/keys/folder.ts";
import type { DaemonSpaceFile } from "../../shared/identity/keys/space-file.ts";
import type { SpaceTrust } from "./space-trust.ts";

export const SIGNING_DAEMONS: readonly DaemonName[] = DAEMON_NAMES.filter(hasSigningKeys);

/** Reads or creates the files of a daemon with signing keys. Returns the public signing keys. */
export function ensureKeyFolder(state: string, { space, ownerSecret }: SpaceTrust, daemon: DaemonName) {
  const path = (file: string): string => join(trustPaths(state).keys(daemon, space), file);
  const front = readOrCreateKey(path(KeyFile.FrontSigner), "account").publicKey;
  const store = readOrCreateKey(path(KeyFile.StoreSigner), "account").publicKey;
  // Owner tokens (`u_…`), including that of the daemons themselves, are derived from this secret.
  ensureFileText(path(KeyFile.OwnerSecret), ownerSecret.toString("hex"));
  readOrCreateUid(path(KeyFile.Uid));
  return { front, store };
}

/** Writes `space.json`, which lets a daemon open the space. The auth service and provisioner have their own formats. */
export function publishKeyFolders(state: string, { space, keys }: SpaceTrust, mode: DaemonSpaceFile["mode"]): void {
  const { front, store, auth } = keys;
  const file: DaemonSpaceFile = {
    v: 1,
    space,
    mode,
    front: front.publicKey,
    store: store.publicKey,
    auth: auth.publicKey,
  };
  for (const daemon of daemonsFor(mode)) {
    if (daemon === "provisioner" || daemon === "auth") continue;
    ensureFileText(join(trustPaths(state).keys(daemon, space), KeyFile.Space), JSON.stringify(file));
  }
}
