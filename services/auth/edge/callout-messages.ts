/**
 * Parses auth callout requests and builds the responses (§9, §10).
 *
 * A request is a JWT signed by the server and encrypted ("sealed") to the auth account's curve key. A response holds a
 * user JWT or an error, and is valid only for that request's server and user key.
 *
 * Invariants
 * 1. `readCalloutRequest` never throws: it returns a request or a `RequestFault`.
 * 2. A request is trusted because only a server can publish one in the auth account. Its signature does not prove that,
 *    since anyone can generate a server key. With curve keys, the server that signed it must also have encrypted it.
 * 3. Requests for another space's auth account are rejected.
 * 4. The response to an encrypted request is encrypted too, and the broker does not check who signed it, so the curve
 *    key is as sensitive as a signing key. Of a plain response, the broker checks only the account named in it. In both
 *    cases, only the auth service can reach the reply subject, and the front account must have signed the user JWT.
 * 5. The broker ignores the `subs` and `payload` limits in a user JWT from a callout.
 * 6. A request contains the client's bearer token and must never be logged in full.
 */
import { z } from "zod";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { CURVE_NKEY, SERVER_NKEY, USER_NKEY } from "../../../shared/core/contract/grammar.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type SigningKey, isPublicKey } from "../../../shared/core/keys/keys.ts";
import { JWT_PREFIX, JwtFault, signedJwt, verifiedClaims } from "../../../shared/core/keys/nats-jwt.ts";
import type { CurveKey } from "../../../shared/core/keys/xkey.ts";

const REQUEST_AUDIENCE = "nats-authorization-request";

/** Enough for the longest CONNECT line after escaping and encoding, plus client certificate names. */
export const MAX_REQUEST_BYTES = 262_144;

/** Denial reasons go to the server's log, so they are limited to one short line. */
export const MAX_REASON_LENGTH = 512;

/** Allowed clock skew in seconds. A request itself is valid for two seconds. */
const CLOCK_TOLERANCE = 10;

export const RequestFault = {
  ...JwtFault,
  /** Unencrypted, although the account has a curve key. */
  NotSealed: "not-sealed",
  /** Cannot be decrypted with the sender's key and any of ours. */
  BadSeal: "bad-seal",
  WrongAudience: "wrong-audience",
  /** Addressed to another account. */
  WrongAccount: "wrong-account",
  /** Signature, server id and curve key do not belong to one server. */
  WrongServer: "wrong-server",
  /** The server is no longer waiting for a response. */
  Expired: "expired",
} as const;
export type RequestFault = (typeof RequestFault)[keyof typeof RequestFault];

const nkey = (kind: RegExp) => z.string().refine((text) => isPublicKey(kind, text));

/** Unknown fields from newer servers are dropped. */
const RequestClaims = z.object({
  aud: z.string(),
  sub: z.string(),
  exp: z.number(),
  nats: z.object({
    type: z.literal("authorization_request"),
    user_nkey: nkey(USER_NKEY),
    server_id: z.object({
      id: nkey(SERVER_NKEY),
      name: z.string(),
      host: z.string(),
      version: z.string().optional(),
      cluster: z.string().optional(),
      xkey: nkey(CURVE_NKEY).optional(),
    }),
    client_info: z.object({
      id: z.int().positive().optional(),
      host: z.string().optional(),
      name: z.string().optional(),
      user: z.string().optional(),
      /** The challenge that the client signed in `sig`. */
      nonce: z.string().optional(),
      kind: z.string().optional(),
      type: z.string().optional(),
    }),
    connect_opts: z.object({
      auth_token: z.string().optional(),
      jwt: z.string().optional(),
      sig: z.string().optional(),
      name: z.string().optional(),
      lang: z.string().optional(),
      version: z.string().optional(),
    }),
  }),
});
type RequestClaims = z.infer<typeof RequestClaims>;

export type CalloutRequest = {
  /** The key that the server generated for this connection. It must be the user JWT's subject. */
  readonly userKey: string;
  readonly server: RequestClaims["nats"]["server_id"];
  /** The client's address and connection id. `name` is supplied by the client. */
  readonly client: RequestClaims["nats"]["client_info"];
  /** The client's CONNECT options, with the sentinel (`jwt`) and the secret bearer token (`auth_token`). */
  readonly options: RequestClaims["nats"]["connect_opts"];
  /** When the server stops waiting, in Unix seconds. */
  readonly expires: number;
  /** The curve key that decrypted the request and must encrypt the response. `undefined` if it was unencrypted. */
  readonly encryptionKey: CurveKey | undefined;
};

export type ReadRequest =
  | { readonly ok: true; readonly request: CalloutRequest }
  | { readonly ok: false; readonly fault: RequestFault };

export type RequestScope = {
  /** Identity key of the auth account. */
  readonly account: string;
  /** The account's curve keys. There are several during rotation, and none if it does not use encryption. */
  readonly curves: readonly CurveKey[];
  readonly nowSeconds: number;
};

const reject = (fault: RequestFault): ReadRequest => ({ ok: false, fault });

/** Decrypts and verifies a request. `sender` is the value of the `Nats-Server-Xkey` header. */
export function readCalloutRequest(bytes: Uint8Array, sender: string | undefined, scope: RequestScope): ReadRequest {
  if (bytes.length > MAX_REQUEST_BYTES) return reject(RequestFault.TooLarge);
  const decrypted = scope.curves.length === 0 ? { bytes, by: undefined } : decrypt(bytes, sender, scope.curves);
  if (typeof decrypted === "string") return reject(decrypted);
  const verified = verifiedClaims(decrypted.bytes, MAX_REQUEST_BYTES, SERVER_NKEY);
  if (!verified.ok) return reject(verified.fault);
  const parsed = RequestClaims.safeParse(verified.claims);
  if (!parsed.success) return reject(RequestFault.Malformed);
  const { aud, sub, exp, nats } = parsed.data;
  // An unencrypted request has no sender key to check, so use the claimed key and let the comparison below pass.
  const sealedBy = decrypted.by === undefined ? nats.server_id.xkey : sender;
  if (aud !== REQUEST_AUDIENCE) return reject(RequestFault.WrongAudience);
  if (sub !== scope.account) return reject(RequestFault.WrongAccount);
  if (nats.server_id.id !== verified.issuer || nats.server_id.xkey !== sealedBy) {
    return reject(RequestFault.WrongServer);
  }
  if (exp + CLOCK_TOLERANCE <= scope.nowSeconds) return reject(RequestFault.Expired);
  return {
    ok: true,
    request: {
      userKey: nats.user_nkey,
      server: nats.server_id,
      client: nats.client_info,
      options: nats.connect_opts,
      expires: exp,
      encryptionKey: decrypted.by,
    },
  };
}

type Decrypted = { readonly bytes: Uint8Array; readonly by: CurveKey };

function decrypt(bytes: Uint8Array, sender: string | undefined, curves: readonly CurveKey[]): Decrypted | RequestFault {
  if (sender === undefined || hasJwtPrefix(bytes)) return RequestFault.NotSealed;
  for (const curve of curves) {
    const plain = curve.open(sender, bytes);
    if (plain !== undefined) return { bytes: plain, by: curve };
  }
  return RequestFault.BadSeal;
}

function hasJwtPrefix(bytes: Uint8Array): boolean {
  return Buffer.from(bytes.subarray(0, JWT_PREFIX.length)).toString("latin1") === JWT_PREFIX;
}

/** The keys used to respond on behalf of the auth account. */
export type Responder = {
  /** Identity key of the auth account. */
  readonly account: string;
  readonly signer: SigningKey;
  readonly curves: readonly CurveKey[];
};

/** Accepts the connection. The subject of `userJwt` must be `request.userKey`. */
export function allowResponse(
  request: CalloutRequest,
  responder: Responder,
  userJwt: string,
  nowSeconds: number,
): Uint8Array {
  return response(request, responder, { jwt: userJwt }, nowSeconds);
}

/** Denies the connection. The reason appears in the server's log, but the client never sees it. */
export function denyResponse(
  request: CalloutRequest,
  responder: Responder,
  reason: string,
  nowSeconds: number,
): Uint8Array {
  return response(request, responder, { error: oneLine(reason) }, nowSeconds);
}

function response(
  request: CalloutRequest,
  { account, signer }: Responder,
  verdict: { readonly jwt: string } | { readonly error: string },
  nowSeconds: number,
): Uint8Array {
  const text = signedJwt(
    {
      sub: request.userKey,
      aud: request.server.id,
      iat: nowSeconds,
      nats: {
        ...verdict,
        ...(signer.publicKey === account ? {} : { issuer_account: account }),
        type: "authorization_response",
      },
    },
    signer,
  );
  const bytes = Buffer.from(text);
  const { encryptionKey } = request;
  if (encryptionKey === undefined) return bytes;
  const { xkey } = request.server;
  if (xkey === undefined) {
    throw new CotalError(ErrorCode.FailedPrecondition, "the request has no curve key to encrypt the response to", {
      outcome: Outcome.NotExecuted,
      next: "set the curve key (xkey) in the auth account's claims",
    });
  }
  return encryptionKey.seal(xkey, bytes);
}

const CONTROL = /[\p{Cc}\u2028\u2029]+/gu;

/** Sanitises a reason. The broker cannot parse a denial with an empty one. */
function oneLine(reason: string): string {
  const line = keepStart(reason, MAX_REASON_LENGTH).replace(CONTROL, " ").trim();
  return line === "" ? "denied" : line;
}
