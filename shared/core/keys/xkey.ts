/**
 * Curve key (xkey) encryption, for auth callout messages and a local space's variables. The format is that of nkeys: `xkv1`, a 24-byte nonce, then a
 * NaCl box.
 *
 * The nkeys library derives the shared key for every message, which costs more than the rest of a callout. A server
 * keeps its curve key until it restarts, so shared keys are cached here.
 *
 * Invariants
 * 1. `open` never throws. It returns `undefined` if decryption fails.
 * 2. At most `MAX_PEERS` shared keys are cached, and a sender's only after a successful decryption.
 * 3. A seed is exported only through `seedText`, for a 0600 file or a child's environment.
 */
import { createPrivateKey, createPublicKey, randomBytes } from "node:crypto";
import { Prefix, createCurve, fromCurveSeed } from "@nats-io/nkeys";
import { LRUCache } from "lru-cache";
import nacl from "tweetnacl";
import { badRequest } from "../contract/errors.ts";
import { CURVE_NKEY } from "../contract/grammar.ts";
import { isCanonicalSeed, isPublicKey, invalidSeed, rawPublicKey } from "./keys.ts";
import { encodeNkey, rawSeed } from "./nkey-text.ts";

/** The DER prefix of an X25519 private key (PKCS#8). The 32 raw bytes follow. */
const PKCS8_PREFIX = Buffer.from("302e020100300506032b656e04220420", "hex");
const MAX_PEERS = 64;
const VERSION = Buffer.from("xkv1");
const NONCE_BYTES = 24;
const HEAD_BYTES = VERSION.length + NONCE_BYTES;

/** Maximum encrypted message size, matching the broker's limit. */
export const MAX_SEALED_BYTES = 1_048_576;

export type CurveKey = {
  /** The public key, `X…`. */
  readonly publicKey: string;
  /** Returns the secret seed. Put it only in a 0600 file, or in a child's environment. */
  readonly seedText: () => string;
  /** Decrypts a message from `sender`, or returns `undefined` on failure. */
  readonly open: (sender: string, sealed: Uint8Array) => Uint8Array | undefined;
  /** Encrypts to a public curve key. Throws `bad-request` if the key is invalid. */
  readonly seal: (recipient: string, plain: Uint8Array) => Uint8Array;
};

export function newCurveKey(): CurveKey {
  return wrap(Buffer.from(createCurve().getSeed()).toString("ascii"));
}

/** Parses a seed (`SX…`). Throws `bad-request` without quoting it. */
export function curveKeyFromSeed(text: string): CurveKey {
  const seed = text.trim();
  try {
    fromCurveSeed(Buffer.from(seed));
  } catch {
    throw invalidSeed();
  }
  if (!isCanonicalSeed(seed)) throw invalidSeed();
  return wrap(seed);
}

/** The library's JavaScript would delay the start of a space. */
function publicKeyOf(secret: Buffer): string {
  const key = createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, secret]), format: "der", type: "pkcs8" });
  const raw = createPublicKey(key).export({ format: "der", type: "spki" }).subarray(-secret.length);
  return encodeNkey(Prefix.Curve, raw);
}

function wrap(seed: string): CurveKey {
  const secret = rawSeed(seed);
  const publicKey = publicKeyOf(secret);
  const sharedKeys = new LRUCache<string, Uint8Array>({ max: MAX_PEERS });
  const sharedWith = (peer: string): Uint8Array => sharedKeys.get(peer) ?? nacl.box.before(rawPublicKey(peer), secret);
  return {
    publicKey,
    seedText: () => seed,
    open: (sender, sealed) => {
      if (sealed.length <= HEAD_BYTES || sealed.length > MAX_SEALED_BYTES) return undefined;
      if (!VERSION.equals(sealed.subarray(0, VERSION.length)) || !isPublicKey(CURVE_NKEY, sender)) return undefined;
      const key = sharedWith(sender);
      const plain = nacl.box.open.after(sealed.subarray(HEAD_BYTES), sealed.subarray(VERSION.length, HEAD_BYTES), key);
      if (plain === null) return undefined;
      sharedKeys.set(sender, key);
      return plain;
    },
    seal: (recipient, plain) => {
      if (!isPublicKey(CURVE_NKEY, recipient)) throw badRequest("the recipient is not a public curve key");
      const key = sharedWith(recipient);
      sharedKeys.set(recipient, key);
      const nonce = randomBytes(NONCE_BYTES);
      return Buffer.concat([VERSION, nonce, nacl.box.after(plain, nonce, key)]);
    },
  };
}
