/**
 * Fast, synchronous signing and verification of NATS JWTs, for the auth callout. Callers interpret the claims.
 *
 * Invariants
 * 1. `verifiedClaims` never throws, and rejects input over the caller's size limit.
 * 2. Only `ed25519-nkey` and canonical base64url are accepted. Other header fields are ignored.
 * 3. Claims are returned only after the issuer's signature is verified. This file checks the issuer's key type; the
 *    caller must check its identity.
 */
import { createHash } from "node:crypto";
import { isObject } from "../contract/json.ts";
import { isPublicKey, type SigningKey, verifyNative } from "./keys.ts";

const ALGORITHM = "ed25519-nkey";
const HEADER = base64url(Buffer.from(JSON.stringify({ typ: "JWT", alg: ALGORITHM })));
/** The prefix of every NATS JWT. Encrypted payloads never start with it. */
export const JWT_PREFIX = "eyJ";

export const JwtFault = {
  TooLarge: "too-large",
  Malformed: "malformed",
  WrongAlgorithm: "wrong-algorithm",
  WrongIssuer: "wrong-issuer",
  BadSignature: "bad-signature",
} as const;
export type JwtFault = (typeof JwtFault)[keyof typeof JwtFault];

export type JwtVerification =
  | { readonly ok: true; readonly issuer: string; readonly claims: Readonly<Record<string, unknown>> }
  | { readonly ok: false; readonly fault: JwtFault };

const fault = (reason: JwtFault): JwtVerification => ({ ok: false, fault: reason });

/** Returns a JWT's claims if it is signed by its issuer, whose key must match `issuerKind`. */
export function verifiedClaims(bytes: Uint8Array, maxBytes: number, issuerKind: RegExp): JwtVerification {
  if (bytes.length > maxBytes) return fault(JwtFault.TooLarge);
  // Latin-1 keeps string and byte offsets equal. Each segment is validated as base64url below.
  const parts = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1").split(".", 4);
  const [head, body, tail] = parts;
  if (parts.length !== 3 || head === undefined || body === undefined || tail === undefined) {
    return fault(JwtFault.Malformed);
  }
  const header = jsonObject(head);
  const claims = jsonObject(body);
  const signature = fromBase64url(tail);
  if (header === undefined || claims === undefined || signature === undefined) return fault(JwtFault.Malformed);
  if (header["alg"] !== ALGORITHM) return fault(JwtFault.WrongAlgorithm);
  const issuer = claims["iss"];
  if (typeof issuer !== "string" || !isPublicKey(issuerKind, issuer)) return fault(JwtFault.WrongIssuer);
  const signed = bytes.subarray(0, head.length + 1 + body.length);
  return verifyNative(issuer, signed, signature) ? { ok: true, issuer, claims } : fault(JwtFault.BadSignature);
}

export type Claims = {
  readonly sub: string;
  readonly aud?: string;
  readonly name?: string;
  /** Unix seconds. */
  readonly iat: number;
  readonly exp?: number;
  readonly nats: Readonly<Record<string, unknown>>;
};

/** Encodes and signs. `iss`, `jti` and the version of the claims are added. */
export function signedJwt(claims: Claims, signer: SigningKey): string {
  const payload = { ...claims, iss: signer.publicKey, nats: { ...claims.nats, version: 2 } };
  const json = JSON.stringify(payload);
  const jti = createHash("sha256").update(json).digest("base64url");
  const text = `${HEADER}.${base64url(Buffer.from(`${json.slice(0, -1)},"jti":"${jti}"}`))}`;
  return `${text}.${base64url(signer.sign(Buffer.from(text)))}`;
}

/** Base64url without padding. */
export function base64url(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64url");
}

/** Decodes canonical base64url only. Node's decoder is lenient, so check by encoding again. */
export function fromBase64url(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, "base64url");
  return base64url(bytes) === text ? bytes : undefined;
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Decodes a JWT segment, or returns `undefined` if it is not a JSON object. */
export function jsonObject(part: string): Readonly<Record<string, unknown>> | undefined {
  const bytes = fromBase64url(part);
  if (bytes === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(utf8.decode(bytes));
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Reads when one of this process's own JWTs expires, in Unix seconds, without verifying it. */
export function expiryOf(jwt: string): number | undefined {
  const expiry = jsonObject(jwt.split(".")[1] ?? "")?.["exp"];
  return typeof expiry === "number" ? expiry : undefined;
}
