/**
 * Error responses for requests that are rejected before they reach a route, and for Fastify's own errors.
 *
 * Invariants
 * 1. Fastify's messages can quote the request, so they are never sent.
 * 2. Every response has an outcome, which is `not-executed` unless a route failed (§10).
 */
import { ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { EXCHANGE_READY_PATH, ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import { type RouteResponse, type RefusalBody, refuse, retryLaterResponse } from "./refusals.ts";

export const MAX_BODY_BYTES = 64 * 1024;

/** Paths that need no authentication: the bearer verification keys and the space's health. */
export const UNAUTHENTICATED_PATHS = { jwks: "/jwks", live: "/livez", ready: EXCHANGE_READY_PATH } as const;

const { BadRequest, NotFound, PermissionDenied, Unauthenticated, Internal } = ErrorCode;

function notExecuted(body: RefusalBody, status?: number): RouteResponse {
  return refuse({ ...body, outcome: Outcome.NotExecuted }, status);
}

export const NO_ROUTE = notExecuted({
  code: NotFound,
  reason: "no-route",
  error: "no route matches this method and path",
  next: `POST ${ExchangePath.Exchange}, or GET ${Object.values(UNAUTHENTICATED_PATHS).join(", ")}`,
});
export const NO_ORIGIN = notExecuted({
  code: PermissionDenied,
  reason: "origin",
  error: "browser requests are not allowed from this origin",
  next: "use a client that does not send an Origin header, or use the public exchange from an origin in COTAL_WEB_ORIGINS",
});
export const NO_QUERY = notExecuted({
  code: BadRequest,
  reason: "query",
  error: "query strings are not allowed",
  next: "send everything in the body",
});
export const NO_ACCESS_SECRET = notExecuted({
  code: Unauthenticated,
  reason: "capability",
  error: "the access secret in x-cotal-capability is missing or invalid",
  next: "read the exchange's file again; the access secret changes each time the auth service starts",
});

/** Raw response for input that is not HTTP. */
export const NO_HTTP = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
/** Raw response for a request that arrives too slowly. */
export const TOO_SLOW = "HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

const BY_STATUS: Readonly<Record<number, readonly [reason: string, error: string, next: string]>> = {
  400: ["malformed", "the request body is not valid JSON", "send one JSON object"],
  404: ["no-route", "no route matches this path", "see the exchange documentation"],
  408: ["slow", "the request took too long to arrive", "send it again"],
  415: ["media-type", "only application/json is accepted", "set content-type: application/json"],
};

/** Builds the response to a Fastify error from its status code alone. */
export function frameworkErrorResponse(status: number | undefined, maxBodyBytes = MAX_BODY_BYTES): RouteResponse {
  if (status === 503) {
    const busy = retryLaterResponse(1, "busy");
    return { ...busy, body: { ...busy.body, outcome: Outcome.NotExecuted } };
  }
  if (status === undefined || status >= 500) {
    // A route threw, possibly after making changes.
    const outcome = Outcome.Unknown;
    const [error, next] = ["the auth service failed", "check the auth service log"] as const;
    return refuse({ code: Internal, reason: "internal", error, next, outcome });
  }
  if (status === 413) {
    const [error, next] = [
      `the request body exceeds ${maxBodyBytes} bytes`,
      "send only the fields that the route accepts",
    ];
    return notExecuted({ code: BadRequest, reason: "too-large", error, next }, status);
  }
  const known = BY_STATUS[status] === undefined ? 400 : status;
  const [reason, error, next] = BY_STATUS[known] ?? ["malformed", "the request is malformed", "send JSON"];
  return notExecuted({ code: BadRequest, reason, error, next }, known);
}

/** Returns the status of a Fastify 4xx error, or `undefined` for any other error. */
export function clientErrorStatus(error: unknown): number | undefined {
  const status: unknown = typeof error === "object" && error !== null ? Reflect.get(error, "statusCode") : undefined;
  return typeof status === "number" && status >= 400 && status < 500 ? status : undefined;
}
