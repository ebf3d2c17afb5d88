/**
 * Converts identity provider failures to `CotalError`s.
 *
 * Failures are classified by OAuth and library codes where possible. Secrets are redacted, and causes are dropped
 * because they may contain the request. An outage is `unavailable` and can be retried; only a rejected OAuth grant (a
 * refresh token or authorization code) invalidates a sign-in.
 */
import { ClientError, ResponseBodyError, AuthorizationResponseError } from "openid-client";
import { UNREACHABLE_DETAIL, sanitiseRemoteText } from "../../../identity/client/exchange.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";

type Classification = { readonly code: ErrorCode; readonly next: string };

const CLIENT_MISCONFIGURED: Classification = {
  code: ErrorCode.FailedPrecondition,
  next: "check the client ID, and that the provider has it as a public (native) client with the redirect URI http://127.0.0.1/callback",
};
const SIGN_IN_AGAIN: Classification = { code: ErrorCode.Unauthenticated, next: "sign in again: cotal login" };
const RETRY_LATER: Classification = { code: ErrorCode.Unavailable, next: "try again in a moment" };

/** Error codes of RFC 6749, 8628 and OIDC Core. */
const BY_ERROR: Readonly<Record<string, Classification>> = {
  access_denied: {
    code: ErrorCode.PermissionDenied,
    next: "sign in again and approve the request on the provider's page",
  },
  expired_token: { code: ErrorCode.DeadlineExceeded, next: "try again: cotal login --device" },
  invalid_client: CLIENT_MISCONFIGURED,
  unauthorized_client: CLIENT_MISCONFIGURED,
  invalid_scope: {
    code: ErrorCode.FailedPrecondition,
    next: "ask the space's operator to set COTAL_IDP_SCOPES to scopes that the provider supports",
  },
  invalid_grant: SIGN_IN_AGAIN,
  login_required: SIGN_IN_AGAIN,
  interaction_required: SIGN_IN_AGAIN,
  consent_required: SIGN_IN_AGAIN,
  server_error: RETRY_LATER,
  temporarily_unavailable: RETRY_LATER,
  slow_down: RETRY_LATER,
};

export function toProviderError(host: string, thrown: unknown, secrets: readonly string[]): CotalError {
  if (thrown instanceof CotalError) return thrown;
  if (thrown instanceof ClientError && thrown.cause instanceof CotalError) return thrown.cause;
  if (thrown instanceof ResponseBodyError) {
    return rejectionError(host, thrown.error, thrown.error_description, thrown.status, secrets);
  }
  if (thrown instanceof AuthorizationResponseError) {
    // The error came in the browser's redirect, so there is no HTTP status (0).
    return rejectionError(host, thrown.error, thrown.error_description, 0, secrets);
  }
  const status = statusOf(thrown);
  if (status !== undefined)
    return status === 429 || status >= 500
      ? unreachableError(host, `status ${status}`)
      : unexpectedStatusError(host, status);
  if (!(thrown instanceof ClientError)) return unreachableError(host, networkCode(thrown));
  switch (thrown.code) {
    case "OAUTH_TIMEOUT":
      return unreachableError(host, "no response");
    case "OAUTH_JSON_ATTRIBUTE_COMPARISON_FAILED":
      return issuerMismatchError(host);
    case "OAUTH_JWT_CLAIM_COMPARISON_FAILED":
    case "OAUTH_JWT_TIMESTAMP_CHECK_FAILED":
      return invalidIdTokenError(host, "it does not match this sign-in");
    default:
      return providerResponseError(host, thrown.code ?? "protocol violation");
  }
}

/** Whether the provider has permanently rejected the refresh token or authorization code. */
export function isInvalidGrant(thrown: unknown): boolean {
  if (!(thrown instanceof ResponseBodyError)) return false;
  // Dex has no distinct code for an expired or revoked refresh token.
  const isDexRejection = thrown.error === "invalid_request" && /^refresh token /i.test(thrown.error_description ?? "");
  return thrown.error === "invalid_grant" || isDexRejection;
}

export function invalidIdTokenError(host: string, reason: string): CotalError {
  return new CotalError(ErrorCode.Unauthenticated, `the ID token from ${host} was rejected: ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "sign in again: cotal login; if this persists, contact the space's operator",
  });
}

/** A discovery document that names another issuer is rejected to prevent mix-up attacks. */
export function issuerMismatchError(host: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the provider at ${host} reports a different issuer`, {
    outcome: Outcome.NotExecuted,
    next: "use the exact iss value from its tokens, including any trailing slash",
  });
}

export function providerResponseError(host: string, reason: string): CotalError {
  return new CotalError(ErrorCode.Internal, `invalid response from the identity provider ${host}: ${reason}`, {
    outcome: Outcome.Unknown,
    next: "confirm the issuer URL with the space's operator",
  });
}

function rejectionError(
  host: string,
  error: string,
  text: string | undefined,
  status: number,
  secrets: readonly string[],
) {
  const transient = status === 429 || status >= 500 ? RETRY_LATER : undefined;
  // OAuth's own errors have the status 400 or 401. An unknown one with a higher status may be a proxy's.
  const { code, next } = transient ?? BY_ERROR[error] ?? (status > 401 ? RETRY_LATER : CLIENT_MISCONFIGURED);
  const description = sanitiseRemoteText(text === undefined ? error : `${error}: ${text}`, secrets);
  return new CotalError(code, `the identity provider ${host} rejected the request: ${description}`, {
    outcome: Outcome.NotExecuted,
    next,
    ...(code === ErrorCode.Unavailable ? { details: [{ kind: UNREACHABLE_DETAIL }] } : {}),
  });
}

function unexpectedStatusError(host: string, status: number): CotalError {
  return providerResponseError(host, status < 400 ? "unexpected format" : `unexpected status ${status}`);
}

function unreachableError(host: string, reason: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `cannot reach the identity provider ${host} (${reason})`, {
    outcome: Outcome.Unknown,
    next: "check your network and the issuer URL; this is not an outage of the space",
    details: [{ kind: UNREACHABLE_DETAIL }],
  });
}

/** The HTTP status of a response that the library could not process. */
function statusOf(thrown: unknown): number | undefined {
  const cause = thrown instanceof ClientError ? thrown.cause : undefined;
  return cause instanceof Response ? cause.status : undefined;
}

function networkCode(thrown: unknown): string {
  const cause = thrown instanceof Error ? thrown.cause : undefined;
  const code = cause instanceof Error && "code" in cause ? cause.code : undefined;
  return typeof code === "string" && /^[A-Z_]{1,40}$/.test(code) ? code : "no response";
}
