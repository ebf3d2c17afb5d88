/** Loads a daemon's keys. They are read again each time a space is opened. */
import type { z } from "zod";
import { ErrorCode, notExecuted } from "../core/contract/errors.ts";
import { KeyFile, type KeyFolder, REQUESTER_FILE, parseSecret, parseUid } from "../identity/keys/daemon-folder.ts";
import { daemonVariable } from "../identity/keys/daemons.ts";
import { ProvisionerFile } from "../identity/keys/folder.ts";
import { type SigningKey, keyFromSeed } from "../core/keys/keys.ts";
import { type Credential, parseCreds } from "../identity/keys/creds.ts";
import { DaemonSpaceFile } from "../identity/keys/space-file.ts";

type Accounts = { readonly space?: string; readonly front: string; readonly store: string };

export type DaemonKeys<File = Accounts> = {
  /** The contents of `space.json`. */
  readonly file: File;
  readonly frontSigner: SigningKey;
  readonly storeSigner: SigningKey;
  /** The secret from which owner tokens, including the daemon's own, are derived. */
  readonly ownerSecret: Uint8Array;
  /** The daemon's lifecycle UID. */
  readonly uid: string;
};

/** Throws `failed-precondition` if a file is missing or invalid, or if the folder belongs to another space. */
export function readDaemonKeys<File extends Accounts>(folder: KeyFolder, schema: z.ZodType<File>): DaemonKeys<File> {
  const { read } = folder;
  return {
    file: readSpaceFile(folder, schema),
    frontSigner: read(KeyFile.FrontSigner, keyFromSeed),
    storeSigner: read(KeyFile.StoreSigner, keyFromSeed),
    ownerSecret: read(KeyFile.OwnerSecret, parseSecret),
    uid: read(KeyFile.Uid, parseUid),
  };
}

/** The fields of a mint request that select an account. */
export const signerFor = (keys: DaemonKeys, account: "front" | "store") => ({
  account,
  accountKey: keys.file[account],
  signer: account === "front" ? keys.frontSigner : keys.storeSigner,
});

/** For a daemon without signing keys, which uses `requester` to request credentials. Throws like `readDaemonKeys`. */
export function readRequesterKeys(folder: KeyFolder): { file: DaemonSpaceFile; requester: Credential } {
  return { file: readSpaceFile(folder, DaemonSpaceFile), requester: folder.read(REQUESTER_FILE, parseCreds) };
}

function readSpaceFile<File extends Accounts>(folder: KeyFolder, schema: z.ZodType<File>): File {
  const { daemon, space, path, read, readOptional } = folder;
  const file = read(KeyFile.Space, (content) => schema.parse(JSON.parse(content)));
  // The provisioner has the space's name in a separate file, which older folders lack until the trust program runs.
  const actual = file.space ?? readOptional(ProvisionerFile.SpaceName, String)[0];
  if (actual !== undefined && actual !== space) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cannot serve ${space}: the keys in ${path} belong to another space`,
      `set ${daemonVariable(daemon, "KEYS")} to this space's key folder`,
    );
  }
  return file;
}
