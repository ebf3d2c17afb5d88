/**
 * Error responses of the token exchange. Each body has a code, a message and a next step.
 *
 * Invariant: no response echoes client input, a token or a library's error message.
 */
import type { z } from "zod";
import { type CotalError, ErrorCode, type Outcome } from "../../../shared/core/contract/errors.ts";
import { RATE_LIMITED } from "../../../shared/identity/contract/exchange.ts";
import type { SelectionRefusal } from "../authority/managers.ts";
import type { ExceededLimit } from "./connect-limits.ts";
import { ProofFault } from "./idp.ts";
import { isStoreFull } from "../../../shared/core/broker/errors.ts";

export type RouteResponse = {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body: object;
};

export type RefusalBody = {
  readonly code: ErrorCode;
  /** One of a fixed set of values, for programs and metrics. */
  readonly reason: string;
  readonly error: string;
  readonly next: string;
  readonly outcome?: Outcome;
};

const STATUS: Readonly<Partial<Record<ErrorCode, number>>> = {
  [ErrorCode.BadRequest]: 400,
  [ErrorCode.Unauthenticated]: 401,
  [ErrorCode.Expired]: 401,
  [ErrorCode.PermissionDenied]: 403,
  [ErrorCode.NotFound]: 404,
  [ErrorCode.AlreadyExists]: 409,
  [ErrorCode.Conflict]: 409,
  [ErrorCode.FailedPrecondition]: 409,
  [ErrorCode.ResourceExhausted]: 429,
  [ErrorCode.Unimplemented]: 501,
  [ErrorCode.Unavailable]: 503,
  [ErrorCode.DeadlineExceeded]: 504,
};

export function refuse(body: RefusalBody, status = STATUS[body.code] ?? 500): RouteResponse {
  return { status, body };
}

/** Names the first field that does not match a route's schema, which must have no keys that the client chooses. */
export function malformedBody(error: z.ZodError | undefined): RouteResponse {
  const [issue] = error?.issues ?? [];
  const field = issue?.path.join(".") || "the body";
  return refuse({
    code: ErrorCode.BadRequest,
    reason: "malformed",
    error: `${field} ${issue?.code === "unrecognized_keys" ? "has an unknown field" : "is missing or invalid"}`,
    next: "see docs/reference/exchange-openapi.json",
  });
}

/** Converts an error to a response, hiding the message of an `internal` error. */
export function refusalOf(error: CotalError): RouteResponse {
  const { code, message, next, outcome } = error;
  const internal = code === ErrorCode.Internal;
  const body = {
    code,
    reason: code,
    error: internal ? "the auth service failed" : message,
    next: internal ? "try again, and check the auth service log" : (next ?? "ask the operator of the space"),
    ...(outcome === undefined ? {} : { outcome }),
  };
  // A client reports the usual status, 429, as too many requests. 507 is Insufficient Storage.
  return refuse(body, isStoreFull(error) ? 507 : undefined);
}

export function rateLimited({ limit, retryAfterSeconds }: ExceededLimit): RouteResponse {
  return {
    status: 429,
    headers: { "retry-after": String(retryAfterSeconds) },
    body: {
      code: RATE_LIMITED,
      retryAfterSeconds,
      limit,
      error: `too many connection attempts from this ${limit}; wait ${retryAfterSeconds} s before signing in or connecting again`,
    },
  };
}

/** The code, message and next step for each reason to retry later. */
const RETRY_REASONS = {
  busy: [ErrorCode.Unavailable, "the exchange is handling too many requests", "then try again"],
  "busy-with-you": [ErrorCode.ResourceExhausted, "you have too many requests in progress", "then try again"],
  "too-frequent": [ErrorCode.ResourceExhausted, "you send too many requests to this route", "then try again"],
  "refused-too-often": [
    ErrorCode.ResourceExhausted,
    "too many failed requests from this address",
    "then retry with valid credentials",
  ],
  // A request for a manager is pinned if it names one with `managerInstanceId`.
  "selection-pinned": [
    ErrorCode.ResourceExhausted,
    "too many requests for unavailable managers",
    "then choose one from POST /manager-instances; requests without managerInstanceId are still accepted",
  ],
  "selection-unpinned": [
    ErrorCode.ResourceExhausted,
    "too many requests for which no manager could be selected",
    "or set managerInstanceId to one from POST /manager-instances",
  ],
} as const satisfies Record<string, readonly [ErrorCode, string, string]>;

export function retryLaterResponse(retryAfterSeconds: number, reason: keyof typeof RETRY_REASONS): RouteResponse {
  const [code, error, then] = RETRY_REASONS[reason];
  return {
    status: code === ErrorCode.Unavailable ? 503 : 429,
    headers: { "retry-after": String(retryAfterSeconds) },
    body: { code, reason, error, next: `wait ${retryAfterSeconds} s, ${then}` },
  };
}

/** No manager could be selected. §10 requires a 401 even though the caller is authenticated. */
export function selectionRefused(reason: SelectionRefusal, error: string): RouteResponse {
  const next = "POST /manager-instances lists your managers; start one, or name one that is ready";
  return refuse({ code: ErrorCode.FailedPrecondition, reason, error, next }, 401);
}

const SIGN_IN = "sign in again: cotal login";
const SETTINGS = "check that COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE match the client's sign-in settings";

const EXACT_ISSUER = "COTAL_IDP_ISSUER must equal the iss claim of the tokens, including any trailing slash";

const TOKEN_ERRORS: Readonly<Record<ProofFault, readonly [error: string, next: string]>> = {
  [ProofFault.TooLarge]: ["the ID token is too large", SIGN_IN],
  [ProofFault.Malformed]: ["the ID token is malformed", SIGN_IN],
  [ProofFault.WrongType]: ["the token is not an ID token", "send the ID token from your sign-in"],
  [ProofFault.WrongAlgorithm]: ["the ID token is signed by an algorithm that is not allowed", SETTINGS],
  [ProofFault.UnknownKey]: ["the ID token is signed with a key that its issuer does not publish", SIGN_IN],
  [ProofFault.BadSignature]: ["the ID token has an invalid signature", SIGN_IN],
  [ProofFault.WrongIssuer]: ["the ID token is from an issuer that this space does not trust", EXACT_ISSUER],
  [ProofFault.WrongAudience]: ["the ID token is for another audience", SETTINGS],
  [ProofFault.WrongClient]: [
    "the ID token was issued to another client",
    "sign in with cotal login, or ask the operator to add that client to COTAL_IDP_CLIENTS",
  ],
  [ProofFault.NotAllowed]: [
    "your account does not have the claims that this space requires",
    "sign in with another account, or ask the operator to check COTAL_IDP_REQUIRED_CLAIMS",
  ],
  [ProofFault.IssuerMisconfigured]: ["the space's issuer setting differs from the provider's issuer", EXACT_ISSUER],
  [ProofFault.NotYetValid]: [
    "the ID token is not valid yet, probably because of clock skew",
    "synchronise the clocks of the auth service and the identity provider",
  ],
  [ProofFault.Expired]: ["the ID token has expired", SIGN_IN],
  [ProofFault.MissingClaim]: ["the ID token is missing a required claim", SIGN_IN],
  [ProofFault.Purpose]: ["the ID token was issued for a different purpose", "send an ordinary ID token"],
  [ProofFault.Unreachable]: ["the identity provider can't be reached", "try again shortly; check COTAL_IDP_ISSUER"],
};

export function idTokenRejected(fault: ProofFault): RouteResponse {
  const [error, next] = TOKEN_ERRORS[fault];
  const isServerFault = fault === ProofFault.Unreachable || fault === ProofFault.IssuerMisconfigured;
  const code = isServerFault ? ErrorCode.Unavailable : ErrorCode.Unauthenticated;
  return refuse({ code, reason: `proof-${fault}`, error, next });
}
