/**
 * Signing and verification with nkeys, using `node:crypto`. The nkeys library signs about 70 times slower, so it is
 * used only to generate and validate keys.
 *
 * Invariant: a seed is exported only through `seedText`, for writing to a 0600 file. It never appears in logs or
 * errors.
 */
import { type KeyObject, createPrivateKey, createPublicKey, sign, verify } from "node:crypto";
import { type KeyPair, Prefix, createAccount, createOperator, createUser, fromPublic, fromSeed } from "@nats-io/nkeys";
import { LRUCache } from "lru-cache";
import { badRequest } from "../contract/errors.ts";
import { encodeNkey, fromBase32, publicPrefixOf, rawSeed } from "./nkey-text.ts";

export type KeyKind = "operator" | "account" | "user";

const CREATE = { operator: createOperator, account: createAccount, user: createUser } as const;

/** DER prefixes of an Ed25519 private key (PKCS#8) and public key (SPKI). The 32 raw bytes follow. */
const PKCS8_PREFIX = Buffer.from("302e020100300506032b657004220420", "hex");
const SPKI_PREFIX = Buffer.from("302a300506032b6570032100", "hex");

export type SigningKey = {
  /** The public nkey. */
  readonly publicKey: string;
  readonly sign: (data: Uint8Array) => Uint8Array;
  /** Returns the secret seed. Write it only to a 0600 file. */
  readonly seedText: () => string;
  /** An adapter for the JWT library that also signs with `node:crypto`. */
  readonly pair: KeyPair;
};

export function newKey(kind: KeyKind): SigningKey {
  return wrap(CREATE[kind]());
}

/**
 * Parses a seed. Throws `bad-request` without quoting it.
 * @see docs/services/receipts.md#try-it
 */
export function keyFromSeed(seed: string): SigningKey {
  let pair: KeyPair;
  try {
    pair = fromSeed(new TextEncoder().encode(seed.trim()));
  } catch {
    throw invalidSeed();
  }
  if (!isCanonicalSeed(seed.trim())) throw invalidSeed();
  return wrap(pair);
}

/** Writes 32 bytes as a public user key. */
export const encodeUserKey = (raw: Uint8Array): string => encodeNkey(Prefix.User, raw);

/** A canonical seed has zeros in the two unused bits of its last character. */
export const isCanonicalSeed = (seed: string): boolean => /[AEIMQUY4]$/.test(seed);

export const invalidSeed = () => badRequest("the key file does not hold an nkey seed");

function wrap(nkey: KeyPair): SigningKey {
  const seed = Buffer.from(nkey.getSeed()).toString("ascii");
  const native = createPrivateKey({
    key: Buffer.concat([PKCS8_PREFIX, rawSeed(seed)]),
    format: "der",
    type: "pkcs8",
  });
  // Derive the public key with `node:crypto`. The library's JavaScript would delay the start of every program.
  const prefix = publicPrefixOf(seed);
  const raw = Buffer.from(createPublicKey(native).export({ format: "jwk" }).x ?? "", "base64url");
  const publicKey = prefix === Prefix.Curve ? nkey.getPublicKey() : encodeNkey(prefix, raw);
  const signNative = (data: Uint8Array): Uint8Array => new Uint8Array(sign(null, data, native));
  // Cached because the JWT library requests it for every signature, and nkeys derives it each time.
  let privateKey: Uint8Array | undefined;
  const pair: KeyPair = {
    getPublicKey: () => publicKey,
    getPrivateKey: () =>
      (privateKey ??= new TextEncoder().encode(encodeNkey(Prefix.Private, Buffer.concat([rawSeed(seed), raw])))),
    getSeed: () => nkey.getSeed(),
    sign: signNative,
    verify: (data, signature) => verifyNative(publicKey, data, signature),
    clear: () => {
      privateKey = undefined;
      nkey.clear();
    },
    seal: (data, recipient, nonce) => nkey.seal(data, recipient, nonce),
    open: (data, sender) => nkey.open(data, sender),
  };
  return { publicKey, sign: signNative, seedText: () => seed, pair };
}

/** Returns the 32 key bytes of a public nkey, which lie between its prefix byte and checksum. Throws if invalid. */
export function rawPublicKey(publicKey: string): Buffer {
  fromPublic(publicKey);
  return fromBase32(publicKey).subarray(1, 33);
}

/** Whether the text matches the nkey pattern `kind` and has a valid checksum. */
export function isPublicKey(kind: RegExp, text: string): boolean {
  if (!kind.test(text)) return false;
  try {
    fromPublic(text);
    return true;
  } catch {
    return false;
  }
}

/** A small cache suffices, since most signatures come from a few server and account keys. */
const publicObjects = new LRUCache<string, KeyObject>({ max: 256 });

function publicObject(publicKey: string): KeyObject {
  const cached = publicObjects.get(publicKey);
  if (cached !== undefined) return cached;
  const key = Buffer.concat([SPKI_PREFIX, rawPublicKey(publicKey)]);
  const keyObject = createPublicKey({ key, format: "der", type: "spki" });
  publicObjects.set(publicKey, keyObject);
  return keyObject;
}

/** Verifies a signature natively; false for anything malformed. */
export function verifyNative(publicKey: string, data: Uint8Array, signature: Uint8Array): boolean {
  try {
    return verify(null, data, publicObject(publicKey), signature);
  } catch {
    return false;
  }
}
