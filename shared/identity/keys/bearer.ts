/**
 * Bearer tokens (§10), which the exchange issues and the auth callout verifies.
 *
 * A bearer token is a compact JWS signed with the space's key. It only identifies the caller; the ledger authorizes
 * each connect.
 *
 * Invariants
 * 1. Only one algorithm, one type, known keys and canonical base64url are accepted. Claims are not trusted before the
 *    signature is verified.
 * 2. `verifyBearer` never throws, and rejects tokens over `MAX_BEARER_BYTES`.
 * 3. Even a correctly signed token is valid for at most `MAX_BEARER_SECONDS`.
 * 4. An expired but authentic token still yields its claims, so rate limits can be charged to its principal (§10).
 * 5. Tokens are secret and never appear in errors.
 */
import {
  type KeyObject,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  sign,
  verify,
} from "node:crypto";
import { LRUCache } from "lru-cache";
import { z } from "zod";
import { badRequest } from "../../core/contract/errors.ts";
import { LIFECYCLE_UID, MAX_NAME_LENGTH, PRINCIPAL_TOKEN, ROOT_CREDENTIAL_ID } from "../../core/contract/grammar.ts";
import {
  ManagerCallerClaim,
  PLAIN_VIEWS,
  SessionCallerClaim,
  TransferWriterClaim,
} from "../../endpoints/contract/wire/views.ts";
import { base64url, fromBase64url, jsonObject } from "../../core/keys/nats-jwt.ts";
import { setupCommand } from "../../core/keys/deployment.ts";
import { upToEntries } from "../../core/cache-limit.ts";

export const MAX_BEARER_BYTES = 16 * 1024;
export const MAX_BEARER_SECONDS = 900;

/** How far the exchange's clock may be ahead of the callout's. */
export const CLOCK_TOLERANCE_SECONDS = 10;

/** A unique `typ`, so that no other kind of token can be substituted. */
const TYPE = "cotal-bearer+jwt";
const ALGORITHM = "EdDSA";

const identity = {
  owner: z.string().regex(PRINCIPAL_TOKEN),
  actor: z.string().regex(PRINCIPAL_TOKEN),
  lifecycleUid: z.string().regex(LIFECYCLE_UID),
  credentialId: z.string().regex(ROOT_CREDENTIAL_ID),
  name: z.string().min(1).max(MAX_NAME_LENGTH),
} as const;

/** The `act` claim: the caller's identity, its view, and that view's extra fields. Others are rejected (§10). */
export const BearerAct = z.union([
  z.strictObject({ ...identity, view: z.undefined().optional() }),
  z.strictObject({ ...identity, view: z.enum(PLAIN_VIEWS) }),
  z.strictObject({ ...identity, ...ManagerCallerClaim.shape }),
  z.strictObject({ ...identity, ...SessionCallerClaim.shape }),
  z.strictObject({ ...identity, ...TransferWriterClaim.shape }),
]);
export type BearerAct = z.infer<typeof BearerAct>;

const seconds = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

export const BearerClaims = z.strictObject({
  iss: z.string(),
  aud: z.string(),
  iat: seconds,
  exp: seconds,
  jti: z.string().min(16).max(64),
  act: BearerAct,
});
export type BearerClaims = z.infer<typeof BearerClaims>;

/** A public key for verifying bearer tokens. */
export type BearerKey = {
  readonly kid: string;
  readonly publicKey: KeyObject;
  /** Published at `GET /jwks`. */
  readonly jwk: {
    readonly kty: "OKP";
    readonly crv: "Ed25519";
    readonly x: string;
    readonly kid: string;
    readonly alg: "EdDSA";
    readonly use: "sig";
  };
};

/** A key that the space accepts bearer tokens from. */
export type KnownBearerKey = Pick<BearerKey, "kid" | "publicKey"> & {
  /** When a rotated-out key stops being accepted, in Unix seconds. */
  readonly until?: number;
};

export type BearerSigner = BearerKey & { readonly sign: (data: Uint8Array) => Uint8Array };

const PrivateJwk = z.object({
  kty: z.literal("OKP"),
  crv: z.literal("Ed25519"),
  x: z.string(),
  d: z.string(),
  kid: z.string().regex(/^[A-Za-z0-9_-]{1,64}$/),
});

/** Generates the private key stored in `bearer.jwk`. Its `kid` is its RFC 7638 thumbprint. */
export function newBearerJwk(): string {
  const { x = "", d = "" } = generateKeyPairSync("ed25519").privateKey.export({ format: "jwk" });
  const kid = createHash("sha256")
    .update(JSON.stringify({ crv: "Ed25519", kty: "OKP", x }))
    .digest("base64url");
  return JSON.stringify({ kty: "OKP", crv: "Ed25519", x, d, kid, alg: ALGORITHM, use: "sig" });
}

/** Parses `bearer.jwk`. Throws `bad-request` without quoting the input. */
export function bearerSigner(text: string): BearerSigner {
  try {
    const { kty, crv, x, d, kid } = PrivateJwk.parse(JSON.parse(text));
    const privateKey = createPrivateKey({ key: { kty, crv, x, d }, format: "jwk" });
    const publicKey = createPublicKey(privateKey);
    // A wrong `x` would publish a key that cannot verify our tokens.
    if (publicKey.export({ format: "jwk" }).x !== x) throw new TypeError("the public and private keys do not match");
    return {
      kid,
      publicKey,
      jwk: { kty, crv, x, kid, alg: ALGORITHM, use: "sig" },
      sign: (data) => sign(null, data, privateKey),
    };
  } catch {
    // Omit the cause, which might quote the key.
    throw badRequest("not a private Ed25519 key with a kid", `restore the file, or write it with ${setupCommand()}`);
  }
}

/** A rotated-out public key, and the time when its last tokens expire. */
const FormerJwk = PrivateJwk.omit({ d: true }).extend({ until: z.number().int() });

/** Converts the text of `bearer.jwk` to a public key that is accepted until `until`, in Unix seconds. */
export function formerBearer(text: string, until: number): string {
  const { kty, crv, x, kid } = PrivateJwk.parse(JSON.parse(text));
  return JSON.stringify({ kty, crv, x, kid, until } satisfies z.infer<typeof FormerJwk>);
}

/** The keys that are accepted at this time, as published at `/jwks`. */
export function publishedKeys(keys: readonly KnownBearerKey[], nowSeconds: number): BearerKey["jwk"][] {
  return keys
    .filter(({ until = Infinity }) => until > nowSeconds)
    .map(({ kid, publicKey }) => {
      const { x = "" } = publicKey.export({ format: "jwk" });
      return { kty: "OKP", crv: "Ed25519", x, kid, alg: ALGORITHM, use: "sig" };
    });
}

/** Reads what `formerBearer` wrote. */
export function formerBearerKey(text: string): KnownBearerKey {
  const { kty, crv, x, kid, until } = FormerJwk.parse(JSON.parse(text));
  return { kid, until, publicKey: createPublicKey({ key: { kty, crv, x }, format: "jwk" }) };
}

/** Validates the shape of the claims and signs them. */
export function signBearer(claims: BearerClaims, signer: BearerSigner): string {
  return signToken(BearerClaims.parse(claims), signer, TYPE);
}

/** Signs any kind of token with the space's key. Without a `type`, the header has no `typ`. */
export function signToken(claims: object, signer: BearerSigner, type: string | undefined): string {
  const header = { alg: ALGORITHM, typ: type, kid: signer.kid };
  const text = `${encodeSegment(header)}.${encodeSegment(claims)}`;
  return `${text}.${base64url(signer.sign(Buffer.from(text)))}`;
}

const encodeSegment = (value: object): string => base64url(Buffer.from(JSON.stringify(value)));

export const BearerFault = {
  Absent: "absent",
  TooLarge: "too-large",
  Malformed: "malformed",
  WrongType: "wrong-type",
  WrongAlgorithm: "wrong-algorithm",
  UnknownKey: "unknown-key",
  BadSignature: "bad-signature",
  WrongIssuer: "wrong-issuer",
  WrongAudience: "wrong-audience",
  /** Correctly signed, but a required claim is missing or invalid. */
  Claimless: "claimless",
  NotYetValid: "not-yet-valid",
  TooLong: "too-long-lived",
  Expired: "expired",
} as const;
export type BearerFault = (typeof BearerFault)[keyof typeof BearerFault];

/** The values that a token is verified against. */
export type BearerScope = {
  readonly issuer: string;
  readonly audience: string;
  /** The current key, plus the next or previous one during rotation. */
  readonly keys: readonly KnownBearerKey[];
  readonly nowSeconds: number;
};

/** The token is authentic and well formed, but its validity period is not acceptable. */
type TimeFault = typeof BearerFault.NotYetValid | typeof BearerFault.TooLong | typeof BearerFault.Expired;

export type VerifiedBearer =
  | { readonly ok: true; readonly claims: BearerClaims }
  | { readonly ok: false; readonly fault: TimeFault; readonly claims: BearerClaims }
  | InvalidToken;

type InvalidToken = {
  readonly ok: false;
  readonly fault: Exclude<BearerFault, TimeFault>;
  readonly claims?: undefined;
};

const fault = (reason: InvalidToken["fault"]): InvalidToken => ({ ok: false, fault: reason });

/** Verifies a token's signature, claims and validity period. */
export function verifyBearer(token: string | undefined, scope: BearerScope): VerifiedBearer {
  const verified = verifyToken(token, scope, TYPE);
  return verified.ok ? validateClaims(verified.payload, scope) : verified;
}

/** Verifies the header, signature, issuer and audience of what `signToken` has signed, but no other claim. */
export function verifyToken(
  token: string | undefined,
  scope: BearerScope,
  type: string | undefined,
): { readonly ok: true; readonly payload: object } | InvalidToken {
  if (token === undefined || token === "") return fault(BearerFault.Absent);
  if (token.length > MAX_BEARER_BYTES) return fault(BearerFault.TooLarge);
  const parts = token.split(".", 4);
  const [head, body, tail] = parts;
  if (parts.length !== 3 || head === undefined || body === undefined || tail === undefined) {
    return fault(BearerFault.Malformed);
  }
  const header = jsonObject(head);
  const signature = fromBase64url(tail);
  if (header === undefined || signature === undefined) return fault(BearerFault.Malformed);
  if (header["alg"] !== ALGORITHM) return fault(BearerFault.WrongAlgorithm);
  if (header["typ"] !== type) return fault(BearerFault.WrongType);
  // Allow only `alg`, `typ` and `kid`. Headers such as `crit` and `jwk` are not supported.
  if (Object.keys(header).length !== (type === undefined ? 2 : 3)) return fault(BearerFault.Malformed);
  const key = scope.keys.find(({ kid }) => kid === header["kid"]);
  if (key === undefined || scope.nowSeconds >= (key.until ?? Infinity)) return fault(BearerFault.UnknownKey);
  if (!verifyCached(token, `${head}.${body}`, signature, key.publicKey)) return fault(BearerFault.BadSignature);
  const payload = jsonObject(body);
  if (payload === undefined) return fault(BearerFault.Malformed);
  if (payload["iss"] !== scope.issuer) return fault(BearerFault.WrongIssuer);
  if (payload["aud"] !== scope.audience) return fault(BearerFault.WrongAudience);
  return { ok: true, payload };
}

/** Verified signatures to cache per key. Reconnecting clients present the same tokens again. */
const MAX_CACHED_SIGNATURES = 10_000;
const signatureCaches = new WeakMap<KeyObject, LRUCache<string, true>>();

/**
 * Verifies a signature and caches only successes; claims are checked every time. The cache holds digests, so it cannot
 * leak tokens in a heap dump.
 */
function verifyCached(token: string, text: string, signature: Uint8Array, key: KeyObject): boolean {
  const digest = hash("sha256", token, "base64");
  const cache = signatureCaches.get(key) ?? new LRUCache<string, true>(upToEntries(MAX_CACHED_SIGNATURES));
  if (cache.get(digest) === true) return true;
  if (!verifySignature(text, signature, key)) return false;
  signatureCaches.set(key, cache);
  cache.set(digest, true);
  return true;
}

function verifySignature(text: string, signature: Uint8Array, key: KeyObject): boolean {
  try {
    return verify(null, Buffer.from(text), key, signature);
  } catch {
    return false;
  }
}

function validateClaims(payload: object, scope: BearerScope): VerifiedBearer {
  const parsed = BearerClaims.safeParse(payload);
  if (!parsed.success) return fault(BearerFault.Claimless);
  const claims = parsed.data;
  if (claims.exp - claims.iat > MAX_BEARER_SECONDS) return { ok: false, fault: BearerFault.TooLong, claims };
  if (claims.iat > scope.nowSeconds + CLOCK_TOLERANCE_SECONDS)
    return { ok: false, fault: BearerFault.NotYetValid, claims };
  if (claims.exp <= scope.nowSeconds) return { ok: false, fault: BearerFault.Expired, claims };
  return { ok: true, claims };
}
