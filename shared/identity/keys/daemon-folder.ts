/**
 * Reads a daemon's key folder for one space. The trust program writes the folder, which may be mounted read-only.
 *
 * Invariant: errors name an invalid file but never quote it.
 */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { tryListFolder } from "../../core/files.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { LIFECYCLE_UID, SPACE_TOKEN } from "../../core/contract/grammar.ts";
import { DAEMONS, type DaemonName, daemonVariable } from "./daemons.ts";
import { setupCommand } from "../../core/keys/deployment.ts";

/** The files in the key folder of a daemon with signing keys. */
export const KeyFile = {
  /** Signing keys of the front and store accounts. Each daemon has its own, so that they can be withdrawn separately. */
  FrontSigner: "front-signer.nk",
  StoreSigner: "store-signer.nk",
  /** The secret from which owner tokens (`u_…`) are derived. */
  OwnerSecret: "owner.secret",
  /** The daemon's own lifecycle UID. */
  Uid: "lifecycle.uid",
  /** The space's accounts. Written last, so it marks the folder as complete. */
  Space: "space.json",
} as const;

/** Replaces the signing keys and the owner secret in the folder of a daemon that requests its credentials. */
export const REQUESTER_FILE = "requester.creds";

/** Additional files of the daemons that can write the ledger. */
export const LedgerFile = {
  /** The lifecycle UID under which the daemon writes the ledger. */
  LedgerUid: "ledger.uid",
  /** Credentials that the trust program minted (`issued.ts`). */
  Issued: "issued.json",
} as const;

const PLACEHOLDER = "{space}";

export type KeyFolder = {
  readonly daemon: DaemonName;
  readonly space: string;
  readonly path: string;
  /** Throws `failed-precondition` if the file is missing or `parse` throws. */
  readonly read: <T>(name: string, parse: (content: string) => T) => T;
  /** Like `read`, but returns a list that is empty if the file is missing. */
  readonly readOptional: <T>(name: string, parse: (content: string) => T) => readonly T[];
};

/** In `pattern`, `{space}` is replaced by the space's name. */
export function keyFolder(daemon: DaemonName, pattern: string, space: string): KeyFolder {
  const path = pattern.replace(PLACEHOLDER, space);
  const read: KeyFolder["read"] = (name, parse) => {
    const file = join(path, name);
    let content: string | undefined;
    try {
      content = readFileSync(file, "utf8").trim();
      return parse(content);
    } catch {
      // The cause is omitted because it may quote the file.
      const problem = content === undefined ? "cannot be read" : "has invalid contents";
      throw new CotalError(ErrorCode.FailedPrecondition, `the ${DAEMONS[daemon].title}'s file ${file} ${problem}`, {
        outcome: Outcome.NotExecuted,
        next: `write these files with ${setupCommand()}; check ${daemonVariable(daemon, "KEYS")}`,
      });
    }
  };
  return {
    daemon,
    space,
    path,
    read,
    readOptional: (name, parse) => (existsSync(join(path, name)) ? [read(name, parse)] : []),
  };
}

/** The folder that has an entry for each space, if the pattern has a placeholder. It is created with the first space. */
export function spacesFolder(pattern: string): string | undefined {
  const [prefix = "", ...rest] = pattern.split(PLACEHOLDER);
  if (rest.length === 0) return undefined;
  return prefix.endsWith("/") ? prefix : dirname(prefix);
}

/** Lists the spaces that have a complete key folder. */
export function spacesWithKeys(pattern: string): string[] {
  const folder = spacesFolder(pattern);
  return (folder === undefined ? [] : tryListFolder(folder)).filter(
    (name) => SPACE_TOKEN.test(name) && existsSync(join(pattern.replace(PLACEHOLDER, name), KeyFile.Space)),
  );
}

export function parseUid(content: string): string {
  if (!LIFECYCLE_UID.test(content)) throw new TypeError("malformed");
  return content;
}

/** Requires 32 bytes as hex. A shorter secret would make owner tokens guessable. */
export function parseSecret(content: string): Buffer {
  if (!/^[0-9a-f]{64}$/.test(content)) throw new TypeError("malformed");
  return Buffer.from(content, "hex");
}
