/** Builds and signs a caller's requests to the serving gateway. */
import { KeyObject, createPrivateKey, createPublicKey, randomInt, sign } from "node:crypto";
import { badRequest } from "../../core/contract/errors.ts";
import { encode } from "../contract/codec.ts";
import type { CallerProfile, CommandRequest, ReadRequest } from "../contract/http-shapes.ts";
import {
  type Command,
  DEFINITION,
  MAX_PROOF_LIFETIME_MS,
  Proof,
  type Query,
  Read,
  Send,
  type SignedSend,
  sha256,
} from "../rows/records.ts";

/**
 * Signs a command. `sequence` must differ between a caller's requests, but need not increase. It is random by default,
 * so that processes which share a key need no common counter.
 */
export function signSend(
  profile: CallerProfile,
  key: KeyObject,
  command: Command,
  sequence = randomInt(2 ** 48 - 1),
): SignedSend {
  const { realm, ingress, service, principal, epoch } = profile;
  const send = { realm, ingress, service, principal, epoch, sequence, command };
  return { send, signature: sign(null, encode(Send, send), key).toString("hex") };
}

export function commandRequest({ send, signature }: SignedSend, waitMs: number): CommandRequest {
  return { send: encode(Send, send).toString("hex"), signature, waitMs };
}

/** Signs a short-lived proof that contains the query's digest. `DEFINITION` is the version of the record layouts. */
export function signRead(
  { realm, ingress, service, principal, epoch }: CallerProfile,
  key: KeyObject,
  query: Query,
): ReadRequest {
  const read = encode(Read, { service, query });
  const proof = encode(Proof, {
    definition: DEFINITION,
    realm,
    principal,
    epoch,
    role: "caller",
    audience: ingress,
    // Half the limit tolerates clock skew in both directions.
    expires: Date.now() + MAX_PROOF_LIFETIME_MS / 2,
    readDigest: sha256(read),
  });
  return {
    read: read.toString("hex"),
    proof: proof.toString("hex"),
    signature: sign(null, proof, key).toString("hex"),
  };
}

export function parsePrivateKey(key: KeyObject | Buffer | string): KeyObject {
  return parseKey("private", () => (key instanceof KeyObject ? key : createPrivateKey(key)));
}

/** Returns the raw public key as hex, given either key of the pair. */
export function publicKeyHex(key: KeyObject | string): string {
  const { x = "" } = parseKey("public", () => createPublicKey(key)).export({ format: "jwk" });
  return Buffer.from(x, "base64url").toString("hex");
}

function parseKey(type: "private" | "public", load: () => KeyObject): KeyObject {
  try {
    const key = load();
    if (key.type === type && key.asymmetricKeyType === "ed25519") return key;
  } catch {
    // Reported below without the cause, which could quote the key.
  }
  throw badRequest(
    `the key is not an unencrypted Ed25519 ${type} key in PEM format`,
    "create one with openssl genpkey -algorithm ed25519",
  );
}
