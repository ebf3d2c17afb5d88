/**
 * Reads and writes standard NATS credential files, which hold a user JWT and its seed.
 *
 * Invariant: the file is read on every connect, so renewal needs no restart. A parsed credential exposes a signing
 * function, never the seed.
 */
import { LRUCache } from "lru-cache";
import { readTextFile } from "../../core/text-file.ts";
import { CotalError, ErrorCode, badRequest } from "../../core/contract/errors.ts";
import { type SigningKey, keyFromSeed } from "../../core/keys/keys.ts";
import { type CredentialView, readUserJwt } from "./user-jwt.ts";

const JWT_BLOCK = /---BEGIN NATS USER JWT-{3,}\s+(\S+)\s+-{3,}END NATS USER JWT-{3,}/;
const SEED_BLOCK = /---BEGIN USER NKEY SEED-{3,}\s+(\S+)\s+-{3,}END USER NKEY SEED-{3,}/;
const MAX_FILE_BYTES = 64 * 1024;
const MINT_HINT = "use the file that cotal mint wrote";

export function formatCreds(jwt: string, key: SigningKey): string {
  return [
    "-----BEGIN NATS USER JWT-----",
    jwt,
    "------END NATS USER JWT------",
    "",
    "This file is a secret: whoever holds it acts as its principal.",
    "",
    "-----BEGIN USER NKEY SEED-----",
    key.seedText(),
    "------END USER NKEY SEED------",
    "",
  ].join("\n");
}

/** A user JWT, its parsed claims (`view`), and a function that signs the broker's nonce. */
export type Credential = {
  readonly view: CredentialView;
  readonly jwt: string;
  readonly sign: (nonce: Uint8Array) => Uint8Array;
};

/** Parses a credential file. Errors never quote its contents. */
export function parseCreds(text: string): Credential {
  const jwt = JWT_BLOCK.exec(text)?.[1];
  const seed = SEED_BLOCK.exec(text)?.[1];
  if (jwt === undefined || seed === undefined) {
    throw badRequest("not a credential file", MINT_HINT);
  }
  const key = keyFromSeed(seed);
  const view = readUserJwt(jwt);
  if (view.userKey !== key.publicKey) {
    throw badRequest("the file's JWT and seed do not match", MINT_HINT);
  }
  return { view, jwt, sign: key.sign };
}

/** By the file's text. A daemon reads one file several times while it opens a space, and parsing verifies a signature. */
const parsedFiles = new LRUCache<string, Credential>({ max: 16 });

export function readCredsFile(path: string): Credential {
  let text: string;
  try {
    text = readTextFile(path, MAX_FILE_BYTES);
  } catch (cause) {
    if (cause instanceof CotalError && cause.code === ErrorCode.BadRequest) throw badRequest(cause.message, MINT_HINT);
    throw new CotalError(ErrorCode.NotFound, `the credential file ${path} can't be read`, {
      next: "use a file that cotal mint wrote, or --as ACTOR if you have the operator's state directory",
      cause,
    });
  }
  try {
    const credential = parsedFiles.get(text) ?? parseCreds(text);
    parsedFiles.set(text, credential);
    return credential;
  } catch (thrown) {
    // Add the path to the error, but never the file's contents.
    if (!(thrown instanceof CotalError)) throw thrown;
    throw badRequest(`${path}: ${thrown.message}`, thrown.next ?? MINT_HINT);
  }
}
