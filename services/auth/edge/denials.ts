/**
 * Reasons for denying a connection (§10), each with a one-line message for the broker's log.
 *
 * The broker does not pass the message to the client, which learns the reason from the exchange instead. `reason` is
 * used as a metric label.
 *
 * Invariant: no message contains a bearer, a key or client-supplied text.
 */
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { BearerFault } from "../../../shared/identity/keys/bearer.ts";
import type { ExceededLimit } from "./connect-limits.ts";

export const DenialReason = {
  NoBearer: "no-bearer",
  BadBearer: "bad-bearer",
  ForeignBearer: "foreign-bearer",
  ExpiredBearer: "expired-bearer",
  RateLimited: "rate-limited",
  ConnectionName: "connection-name",
  /** The ledger does not allow this bearer to connect. */
  Refused: "refused",
  Unavailable: "unavailable",
  /** The actor's permissions are too large for a user JWT. */
  TooLarge: "too-large",
  /** The ledger already records a connection with the callout request's user nkey. */
  Replayed: "replayed",
  /** The ledger changed while the response was being signed. */
  Moved: "moved",
  Busy: "busy",
  Late: "late",
  Internal: "internal",
} as const;
export type DenialReason = (typeof DenialReason)[keyof typeof DenialReason];

export type Denial = {
  readonly reason: DenialReason;
  readonly code: ErrorCode;
  readonly text: string;
  readonly next: string;
};

const SIGN_IN = "sign in again: cotal login";
const GET_NEW_BEARER = "get a new bearer from the exchange and reconnect";

const denial = (reason: DenialReason, code: ErrorCode, text: string, next: string): Denial => ({
  reason,
  code,
  text,
  next,
});

const { Unauthenticated, BadRequest } = ErrorCode;
const badBearer = (text: string): Denial => denial(DenialReason.BadBearer, Unauthenticated, text, GET_NEW_BEARER);
const foreignBearer = (text: string): Denial =>
  denial(DenialReason.ForeignBearer, Unauthenticated, text, "use the exchange of this space");

const BEARER_DENIALS: Readonly<Record<BearerFault, Denial>> = {
  [BearerFault.Absent]: denial(DenialReason.NoBearer, Unauthenticated, "the connection has no bearer", SIGN_IN),
  [BearerFault.TooLarge]: badBearer("the bearer is too large"),
  [BearerFault.Malformed]: badBearer("the bearer is malformed"),
  [BearerFault.WrongType]: badBearer("the token is not a bearer"),
  [BearerFault.WrongAlgorithm]: badBearer("the bearer is signed by an algorithm that is not allowed"),
  [BearerFault.UnknownKey]: foreignBearer("the bearer is signed with a key that this space does not have"),
  [BearerFault.BadSignature]: badBearer("the bearer has an invalid signature"),
  [BearerFault.WrongIssuer]: foreignBearer("the bearer is from another issuer"),
  [BearerFault.WrongAudience]: foreignBearer("the bearer is for another space"),
  [BearerFault.Claimless]: badBearer("the bearer has a missing or unexpected claim"),
  [BearerFault.NotYetValid]: badBearer("the bearer is not valid yet, probably because of clock skew"),
  [BearerFault.TooLong]: badBearer("the bearer's lifetime exceeds the maximum"),
  [BearerFault.Expired]: denial(DenialReason.ExpiredBearer, Unauthenticated, "the bearer has expired", GET_NEW_BEARER),
};

export const denials = {
  bearer: (fault: BearerFault): Denial => BEARER_DENIALS[fault],
  limited: ({ limit, retryAfterSeconds }: ExceededLimit): Denial =>
    denial(
      DenialReason.RateLimited,
      ErrorCode.ResourceExhausted,
      `RATE_LIMITED retry-after ${retryAfterSeconds}s: too many connection attempts from this ${limit === "host" ? "address" : limit}`,
      "wait that long, then connect once",
    ),
  connectionName: denial(
    DenialReason.ConnectionName,
    BadRequest,
    "the connection name must be a nonce of 8 to 120 letters, digits, _ or -, and not another actor's inbox",
    "name the connection with a random nonce, and use that as the id in its inbox prefix",
  ),
  inboxInUse: denial(
    DenialReason.ConnectionName,
    ErrorCode.PermissionDenied,
    "another actor uses this connection name",
    "name the connection with a new random nonce",
  ),
  refused: (code: ErrorCode, detail: string): Denial =>
    code === ErrorCode.Unavailable
      ? denial(DenialReason.Unavailable, code, detail, "try again shortly")
      : denial(
          DenialReason.Refused,
          code,
          detail,
          "get a new bearer from the exchange, or ask the operator to check the grant: cotal actor list",
        ),
  moved: (code: ErrorCode, detail: string): Denial =>
    denial(DenialReason.Moved, code, `the ledger changed during authorisation: ${detail}`, "connect again"),
  tooLarge: (detail: string): Denial =>
    denial(DenialReason.TooLarge, ErrorCode.ResourceExhausted, detail, "narrow the actor's lists: cotal actor narrow"),
  replayed: denial(
    DenialReason.Replayed,
    ErrorCode.AlreadyExists,
    "this user key has already been used",
    "connect again; the broker generates a new key for each attempt",
  ),
  busy: denial(
    DenialReason.Busy,
    ErrorCode.Unavailable,
    "the auth service is handling too many connection attempts",
    "retry with backoff",
  ),
  late: denial(
    DenialReason.Late,
    ErrorCode.DeadlineExceeded,
    "the ledger did not respond before the broker's auth timeout",
    "connect again",
  ),
  internal: denial(DenialReason.Internal, ErrorCode.Internal, "the auth service failed", "check the auth service log"),
} as const;

/** Formats a denial. A rate-limit denial must start with `RATE_LIMITED` (§10). */
export function denialLine({ reason, code, text, next }: Denial): string {
  return reason === DenialReason.RateLimited ? `${text}; ${next}` : `${code}: ${text}; ${next}`;
}
