/**
 * Paths and atomic writes for the keys in a state directory, which are grouped by the program that reads them.
 *
 * ```
 * <state>/trust/                operator and system-account keys     trust program
 * <state>/spaces/<s>/trust/     account identity keys, revocations   trust program
 * <state>/spaces/<s>/<daemon>/  signing keys, owner secret           that daemon
 * <state>/spaces/<s>/operator/  the operator's credential            CLI
 * <state>/spaces/<s>/agents/    credentials for `--as`               CLI
 * ```
 *
 * Invariants
 * 1. Files have mode 0600 and folders 0700.
 * 2. A crash during a write leaves either the old file or the new one (`staged-file.ts`). A write that has returned
 *    survives a power cut.
 * 3. A secret is created once. Only a rotation replaces it.
 */
import { randomBytes } from "node:crypto";
import { chmodSync, existsSync, linkSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { type z } from "zod";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { flushFolder, makeFolderDurably, renameDurably } from "../../core/durable-files.ts";
import { generateLifecycleUid } from "../../core/contract/principals.ts";
import { deploymentOf } from "../../core/keys/deployment.ts";
import { type KeyKind, type SigningKey, keyFromSeed, newKey } from "../../core/keys/keys.ts";
import { KeyFile, LedgerFile, parseSecret, parseUid } from "./daemon-folder.ts";
import type { DaemonName } from "./daemons.ts";
import { removeOnFailure, stage } from "../../core/keys/staged-file.ts";

export function trustPaths(state: string) {
  const space = (name: string) => join(state, "spaces", name);
  return {
    root: join(state, "trust"),
    operatorKey: join(state, "trust", "operator.nk"),
    operatorJwt: join(state, "trust", "operator.jwt"),
    systemKey: join(state, "trust", "system.nk"),
    systemSigner: join(state, "trust", "system-signer.nk"),
    systemJwt: join(state, "trust", "system.jwt"),
    spaces: join(state, "spaces"),
    space,
    spaceTrust: (name: string) => join(space(name), "trust"),
    /** How many migrations the space's key folders have had. */
    keysVersion: (name: string) => join(space(name), "trust", "data-version"),
    /** The trust folder of a space whose removal has begun. */
    removing: (name: string) => join(space(name), "removing"),
    keys: (daemon: DaemonName, name: string) => join(space(name), daemon),
    provisioner: (name: string) => join(space(name), "provisioner"),
    auth: (name: string) => join(space(name), "auth"),
    delivery: (name: string) => join(space(name), "delivery"),
    /** Not secret. Clients present it together with a bearer token. */
    sentinel: (name: string) => join(space(name), "sentinel.jwt"),
    operatorCreds: (name: string) => join(space(name), "operator", "operator.creds"),
    agents: (name: string) => join(space(name), "agents"),
    agentCreds: (name: string, actor: string) => join(space(name), "agents", `${actor}.creds`),
    /** Lock files of the trust program, the container initialiser and the CLI. */
    lock: join(state, "trust.lock"),
    initialiserLock: join(state, "initialise.lock"),
    commandLock: (name: string) => join(space(name), "cli.lock"),
    loginLock: (name: string) => join(space(name), "login.lock"),
  } as const;
}

export const isBeingRemoved = (state: string, space: string): boolean => existsSync(trustPaths(state).removing(space));

/** Keeps a space from being created again among the remains of an earlier one. */
export function assertNotBeingRemoved(state: string, space: string): void {
  if (!isBeingRemoved(state, space)) return;
  const command = deploymentOf() === "compose" ? "deploy/remove-space" : "cotal space remove";
  throw new CotalError(ErrorCode.FailedPrecondition, `the removal of space ${space} has not finished`, {
    outcome: Outcome.NotExecuted,
    next: `complete it with ${command} ${space}`,
  });
}

export const ProvisionerFile = {
  ...KeyFile,
  ...LedgerFile,
  /** The space's name. */
  SpaceName: "space.name",
} as const;

/** Atomically creates or replaces a 0600 file. */
export function writePrivate(path: string, text: string): void {
  ensurePrivateParent(path);
  replace(path, text);
}

/** Like `writePrivate`, but leaves the mode of an existing parent folder, such as `/run`, unchanged. */
export function writePrivateInSharedFolder(path: string, text: string): void {
  makeFolderDurably(dirname(path));
  replace(path, text);
}

function replace(path: string, text: string): void {
  const temporary = stage(path, text);
  removeOnFailure(temporary, () => renameDurably(temporary, path));
}

/** Creates a 0600 file; the first writer wins, and every caller reads the winner's text. */
export function createPrivate(path: string, make: () => string): string {
  if (!existsSync(path)) {
    ensurePrivateParent(path);
    const temporary = stage(path, make());
    try {
      linkSync(temporary, path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    } finally {
      rmSync(temporary, { force: true });
    }
    flushFolder(dirname(path));
  }
  return readFileSync(path, "utf8").trim();
}

function ensurePrivateParent(path: string): void {
  makeFolderDurably(dirname(path));
  chmodSync(dirname(path), 0o700);
}

/**
 * Parses a file, creating it first if it is missing. Throws `failed-precondition` if it is invalid: a damaged key is
 * never used or replaced.
 */
export function readOrCreateFile<T>(path: string, make: () => string, parse: (text: string) => T): T {
  return parseFile(path, createPrivate(path, make), parse);
}

/** Creates a file with this text. Throws `failed-precondition` if it exists with different text. */
export function ensureFileText(path: string, text: string): void {
  readOrCreateFile(
    path,
    () => text,
    (stored) => {
      if (stored !== text) throw new TypeError("contents differ");
    },
  );
}

const KEY_PREFIX: Readonly<Record<KeyKind, string>> = { operator: "O", account: "A", user: "U" };

export function readOrCreateKey(path: string, kind: KeyKind): SigningKey {
  return readOrCreateFile(
    path,
    () => newKey(kind).seedText(),
    (text) => {
      const key = keyFromSeed(text);
      if (!key.publicKey.startsWith(KEY_PREFIX[kind])) throw new TypeError("wrong kind of key");
      return key;
    },
  );
}

export function readOrCreateUid(path: string): string {
  return readOrCreateFile(path, () => generateLifecycleUid(randomBytes), parseUid);
}

/** Like `readTrustFile`, for a JSON file that need not exist. */
export function readTrustJson<T>(path: string, schema: z.ZodType<T>): T | undefined {
  return existsSync(path) ? readTrustFile(path, (text) => schema.parse(JSON.parse(text))) : undefined;
}

/** Throws `failed-precondition` if the file is invalid. */
export function readTrustFile<T>(path: string, parse: (text: string) => T): T {
  return parseFile(path, readFileSync(path, "utf8"), parse);
}

/** The error has no cause, because that might quote the file. */
function parseFile<T>(path: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text);
  } catch {
    throw new CotalError(ErrorCode.FailedPrecondition, `${path} has invalid contents`, {
      outcome: Outcome.NotExecuted,
      next: "restore that file from a copy of its folder (cotal backup holds no keys); if there is none, run cotal restore with a new state directory",
    });
  }
}

/** Reads or generates 32 random bytes, stored as hex. */
export function readOrCreateSecret(path: string): Buffer {
  return readOrCreateFile(path, () => randomBytes(32).toString("hex"), parseSecret);
}
