/**
 * Creates and renews credential files. The key pair is generated locally and only the public key is sent.
 *
 * Invariants
 * 1. The seed is saved in the state directory before the provisioner is called. A retry after a crash uses the same key
 *    and therefore gets the same lifecycle.
 * 2. An existing file is never overwritten with another identity. Only the credential file itself is left outside the
 *    state directory.
 */
import { createHash } from "node:crypto";
import { existsSync, linkSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { flushFolder } from "../../shared/core/durable-files.ts";
import { CotalError, ErrorCode, Outcome, systemCode } from "../../shared/core/contract/errors.ts";
import { MintAnswer, type MintArgs } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { formatCreds, parseCreds } from "../../shared/identity/keys/creds.ts";
import { readOrCreateKey, writePrivate, writePrivateInSharedFolder } from "../../shared/identity/keys/folder.ts";
import { type SigningKey, keyFromSeed } from "../../shared/core/keys/keys.ts";
import { agentsFolder, withCredentialLock, pendingFolder } from "../../shared/local/sign-in/stored-credentials.ts";
import type { CommandClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import type { CredentialView } from "../../shared/identity/keys/user-jwt.ts";

/** The owner of credentials that the CLI mints on first use of `--as ACTOR`: the user of this state directory. */
export const LOCAL_OWNER = "here";
/** The channels that `cotal mint` grants by default. */
export const DEFAULT_CHANNELS: readonly string[] = ["general"];
/** `--as` grants every channel, because its user owns the space. */
export const EVERY_CHANNEL: readonly string[] = [">"];

export type MintedFile = {
  readonly principal: string;
  readonly uid: string;
  readonly file: string;
  /** Unix seconds. */
  readonly expires: number;
};

type Request = Omit<MintArgs, "userKey">;

/** Mints into `file`, which must not exist yet. */
export async function mintInto(
  client: CommandClient,
  target: Target,
  file: string,
  request: Request,
): Promise<MintedFile> {
  if (existsSync(file)) throw fileExistsError(file);
  if (!existsSync(dirname(file)) && !isInAgentsFolder(target, file)) throw missingFolderError(dirname(file));
  const pending = pendingKeyPath(target, file);
  const key = withCredentialLock(target, () => readOrCreateKey(pending, "user"));
  const { jwt, ...minted } = await requestMint(client, key, request);
  withCredentialLock(target, () => createCredsFile(target, file, formatCreds(jwt, key)));
  rmSync(pending, { force: true });
  return { ...minted, file };
}

/** Replaces the JWT in `file`, whose content is `text`. Reusing the key preserves the actor's lifecycle. */
export async function renewInto(
  client: CommandClient,
  target: Target,
  file: string,
  text: string,
): Promise<MintedFile> {
  const { view } = parseCreds(text);
  // An nkey user seed is `SU` and 56 base32 characters.
  const seed = /\bSU[A-Z2-7]{56}\b/.exec(text)?.[0] ?? "";
  const key = keyFromSeed(seed);
  const identity = {
    owner: view.principal.owner,
    actor: view.principal.actor,
    name: view.name ?? view.principal.actor,
  };
  const readOnlyProfile = READ_ONLY_PROFILES.find((profile) => profile === view.profile);
  const { jwt, ...minted } = await requestMint(
    client,
    key,
    readOnlyProfile === undefined ? agentRenewalRequest(view, identity) : { profile: readOnlyProfile, ...identity },
  );
  withCredentialLock(target, () => writePrivateInSharedFolder(file, formatCreds(jwt, key)));
  return { ...minted, file };
}

const READ_ONLY_PROFILES = ["observer", "admin"] as const;

function agentRenewalRequest(view: CredentialView, identity: Pick<Request, "owner" | "actor" | "name">): Request {
  return {
    profile: "agent",
    ...identity,
    allowSubscribe: [...view.allowSubscribe],
    allowPublish: [...view.allowPublish],
    ...(view.role === undefined ? {} : { role: view.role }),
    ...(view.capabilities.length === 0 ? {} : { capabilities: [...view.capabilities] }),
  };
}

async function requestMint(client: CommandClient, key: SigningKey, request: Request) {
  const { jwt, principal, uid, expires } = await client.ask("mint", { ...request, userKey: key.publicKey }, MintAnswer);
  return { jwt, principal, uid, expires };
}

function isInAgentsFolder({ state, space }: Target, file: string): boolean {
  return dirname(file) === agentsFolder({ state, space });
}

/** Path of the key for an unfinished mint, derived from the destination path. */
function pendingKeyPath({ state, space }: Target, file: string): string {
  const name = createHash("sha256").update(resolve(file)).digest("hex").slice(0, 32);
  return join(pendingFolder({ state, space }), `${name}.nk`);
}

/**
 * Creates a 0600 file atomically. For a path outside the state directory, uses a hard link, which fails instead of
 * overwriting a file that has appeared meanwhile. The temporary name is fixed, so that a retry cleans up after a crash.
 */
function createCredsFile(target: Target, file: string, text: string): void {
  if (isInAgentsFolder(target, file)) return writePrivate(file, text);
  const staged = `${file}.${basename(pendingKeyPath(target, file), ".nk").slice(0, 12)}.tmp`;
  rmSync(staged, { force: true });
  writeFileSync(staged, text, { mode: 0o600, flag: "wx", flush: true });
  try {
    linkSync(staged, file);
  } catch (error) {
    if (systemCode(error) === "EEXIST") throw fileExistsError(file);
    throw error;
  } finally {
    rmSync(staged, { force: true });
  }
  flushFolder(dirname(file));
}

function fileExistsError(file: string): CotalError {
  return new CotalError(ErrorCode.AlreadyExists, `${file} already exists`, {
    outcome: Outcome.NotExecuted,
    next: "choose another path with --out, or remove the file if it is no longer needed",
  });
}

function missingFolderError(folder: string): CotalError {
  return new CotalError(ErrorCode.NotFound, `directory ${folder} does not exist`, {
    outcome: Outcome.NotExecuted,
    next: "create it, or choose another path with --out",
  });
}
