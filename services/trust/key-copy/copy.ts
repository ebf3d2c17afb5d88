/**
 * The keys that the first machine of a deployment gives the other two.
 *
 * Invariants
 * 1. The other machines can read only the keys of the daemons that they run, and the broker's public configuration.
 * 2. The remaining keys, such as the operator key, are encrypted with the recovery key, which those machines never store.
 *    They keep them for `deploy/replace` and `deploy/rescue`.
 * 3. A copy never replaces that of another deployment, such as one that was started on empty volumes by mistake.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { keyFromSeed } from "../../../shared/core/keys/keys.ts";
import { ADDED_FILE } from "../../../shared/identity/keys/added-spaces.ts";
import { KeyFile } from "../../../shared/identity/keys/daemon-folder.ts";
import { DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { readTrustFile, trustPaths, writePrivate } from "../../../shared/identity/keys/folder.ts";

/** Paths are relative to the parent of the volumes that `initialise.ts` describes. */
export const COPY_FILE = "copy/keys.json";
const BROKER_FILE = "broker/trust/operator.conf";
const DAEMON_VOLUMES = DAEMON_NAMES.filter((name) => name !== "manager").map((name) => `keys/${name}`);
const PRIVATE_VOLUMES = ["state", "keys/manager", "desk"];
/** Lock files, unfinished writes, and the records of triggers and notifications, which a backup has. */
const NOT_COPIED = /\.(?:lock|tmp)$|^desk\/spaces\/[^/]+\/webhooks$/;
/** A daemon opens a space as soon as these exist. */
const WRITTEN_LAST: readonly string[] = [KeyFile.Space, ADDED_FILE];

const CIPHER = "aes-256-gcm";
const NONCE_BYTES = 12;

/** An entry with neither `text` nor `link` is a folder. */
const Entry = z.object({ path: z.string(), text: z.string().optional(), link: z.string().optional() });
type Entry = z.infer<typeof Entry>;

const isReadable = ({ path, link }: Entry): boolean =>
  link === undefined &&
  !path.split("/").includes("..") &&
  (path === BROKER_FILE || DAEMON_VOLUMES.some((volume) => path.startsWith(`${volume}/`)));

const KeyCopy = z.object({
  /** The public key of the broker's system account, which no rotation changes. */
  deployment: z.string(),
  readable: z.array(Entry.refine(isReadable)),
  encrypted: z.object({ nonce: z.base64(), data: z.base64(), tag: z.base64() }),
});
type KeyCopy = z.infer<typeof KeyCopy>;

export type Keys = { readonly deployment: string; readonly readable: Entry[]; readonly private: Entry[] };

function* entriesIn(root: string, folder: string): Generator<Entry> {
  for (const found of readdirSync(join(root, folder), { withFileTypes: true })) {
    const path = `${folder}/${found.name}`;
    if (NOT_COPIED.test(path)) continue;
    if (found.isSymbolicLink()) yield { path, link: readlinkSync(join(root, path)) };
    else if (found.isDirectory()) yield* [{ path }, ...entriesIn(root, path)];
    else if (found.isFile()) yield* fileEntry(root, path);
  }
}

function fileEntry(root: string, path: string): Entry[] {
  const text = readIfThere(join(root, path));
  return text === undefined ? [] : [{ path, text }];
}

const readVolumes = (root: string, volumes: readonly string[]): Entry[] =>
  volumes.flatMap((volume) => [...entriesIn(root, volume)]);

const systemKeyFile = (root: string): string => trustPaths(join(root, "state")).systemKey;
const deploymentOf = (root: string): string =>
  readTrustFile(systemKeyFile(root), (text) => keyFromSeed(text.trim())).publicKey;

/** The caller must hold `withTrustLock`. */
export function readKeys(root: string): Keys {
  return {
    deployment: deploymentOf(root),
    readable: [...readVolumes(root, DAEMON_VOLUMES), ...fileEntry(root, BROKER_FILE)],
    private: readVolumes(root, PRIVATE_VOLUMES),
  };
}

export function formatCopy(keys: Keys, recoveryKey: Buffer): string {
  const nonce = randomBytes(NONCE_BYTES);
  // The readable part is authenticated too, because a recovery takes it from another machine.
  const cipher = createCipheriv(CIPHER, recoveryKey, nonce).setAAD(Buffer.from(JSON.stringify(keys.readable)));
  const data = Buffer.concat([cipher.update(JSON.stringify(keys.private)), cipher.final()]);
  const encrypted = {
    nonce: nonce.toString("base64"),
    data: data.toString("base64"),
    tag: cipher.getAuthTag().toString("base64"),
  };
  return `${JSON.stringify({ deployment: keys.deployment, readable: keys.readable, encrypted })}\n`;
}

/** The error never quotes the text. */
function parseCopy(text: string): KeyCopy {
  const copy = KeyCopy.safeParse(parseJson(text)).data;
  if (copy !== undefined) return copy;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "the copy of the keys is invalid",
    "read the logs of keys and renewer",
  );
}

function decrypt({ readable, encrypted }: KeyCopy, recoveryKey: Buffer): Entry[] {
  try {
    const decipher = createDecipheriv(CIPHER, recoveryKey, Buffer.from(encrypted.nonce, "base64"), {
      authTagLength: 16,
    });
    decipher.setAAD(Buffer.from(JSON.stringify(readable))).setAuthTag(Buffer.from(encrypted.tag, "base64"));
    const plain = Buffer.concat([decipher.update(encrypted.data, "base64"), decipher.final()]);
    return z.array(Entry).parse(parseJson(plain));
  } catch {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "the recovery key does not open the copy of the keys",
      "use a backup of this deployment that was taken after deploy/grow",
    );
  }
}

function writeEntries(root: string, entries: readonly Entry[]): void {
  const order = ({ path }: Entry): number => WRITTEN_LAST.indexOf(basename(path));
  for (const { path, text, link } of entries.toSorted((a, b) => order(a) - order(b))) {
    const target = join(root, path);
    mkdirSync(text === undefined && link === undefined ? target : dirname(target), { recursive: true, mode: 0o700 });
    if (text !== undefined && readIfThere(target) !== text) writePrivate(target, text);
    if (link === undefined) continue;
    rmSync(target, { force: true });
    symlinkSync(link, target);
  }
}

/** Makes the volumes of the second or third machine equal to the copy, and stores the copy itself. */
export function installCopy(root: string, text: string): void {
  const { deployment, readable } = parseCopy(text);
  const stored = readIfThere(join(root, COPY_FILE));
  if (stored !== undefined && parseCopy(stored).deployment !== deployment) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "the first machine has the keys of another deployment, so this machine keeps its own",
      "if the first machine has lost its volumes, follow docs/operate/machines.md#replace-the-first-machine",
    );
  }
  writePrivate(join(root, COPY_FILE), text);
  writeEntries(root, readable);
  const wanted = new Set(readable.map(({ path }) => path));
  for (const { path } of readVolumes(root, DAEMON_VOLUMES))
    if (!wanted.has(path)) rmSync(join(root, path), { recursive: true, force: true });
}

/** Fills the volumes of a new first machine. Safe to repeat. */
export function recoverKeys(root: string, text: string, recoveryKey: Buffer): void {
  const copy = parseCopy(text);
  if (existsSync(systemKeyFile(root)) && deploymentOf(root) !== copy.deployment) {
    throw notExecuted(
      ErrorCode.AlreadyExists,
      "this machine has the keys of another deployment",
      "if you do not need that deployment, delete it with docker compose down --volumes",
    );
  }
  writeEntries(root, [...decrypt(copy, recoveryKey), ...copy.readable]);
}
