/**
 * HTTP client for the token exchange (§10), which trades an ID token or an agent's secret for a bearer token.
 *
 * Invariants
 * 1. Every failure is a `CotalError`. Responses are size-limited and validated.
 * 2. Errors never contain a token or secret, even if the service echoes one.
 * 3. A bearer's remaining lifetime is measured against the service's clock, so clock skew cannot make an expired bearer
 *    look valid.
 * 4. Secrets go over plain HTTP only to the loopback interface, or if `plaintext` is set.
 * 5. Redirects are never followed, and the loopback listener's secret never goes through a proxy.
 * 6. Only a body in the auth service's own format is a refusal. Any other response may be a proxy's, and is `unavailable`.
 */
import { CotalError, ErrorCode, LOGIN_TIMEOUT, Outcome, badRequest, isErrorCode } from "../../core/contract/errors.ts";
import { NOT_ONE_LINE } from "../../core/contract/grammar.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { sendRequest } from "../../core/http/client.ts";
import { REDIRECTS, readResponse } from "../../core/http/response.ts";
import { isLoopback } from "../../core/http/proxy.ts";
import {
  ExchangeAnswer,
  ExchangeHeader,
  ExchangeRateLimitBody,
  ExchangePath,
  ExchangeErrorBody,
  type ExchangeRequest,
} from "../contract/exchange.ts";
import { parseJson } from "../../core/contract/json.ts";

/** The address of a space's token exchange, the auth service's HTTP API. */
export type ExchangeAt = {
  /** `https://host[:port][/path]`. Loopback addresses may use `http:`. */
  readonly url: string;
  /** The secret required by the exchange's loopback listener. */
  readonly capability?: string;
  /** Allows `http:` to a remote host. Use it only if the network path is protected in another way. */
  readonly plaintext?: boolean;
};

export type ExchangedBearer = ExchangeAnswer & {
  /** Lower bound on the bearer's remaining lifetime at the time of the request, in milliseconds. */
  readonly lifeMs: number;
};

/** Error detail: the request was rate-limited. Carries the retry delay. */
const LIMITED_DETAIL = "ai.cotal.exchange.limited";

/** Error detail: the exchange or identity provider was unreachable. */
export const UNREACHABLE_DETAIL = "ai.cotal.exchange.away";

/** Error detail: the exchange rejected the request with an error code. */
const REFUSED_DETAIL = "ai.cotal.exchange.refused";

const MAX_RESPONSE_BYTES = 128 * 1024;
const MAX_TEXT = 500;
const DEFAULT_TIMEOUT_MS = 60_000;

/** Requests a bearer token. Does not retry. */
export async function requestBearer(
  exchange: ExchangeAt,
  request: ExchangeRequest,
  signal?: AbortSignal,
): Promise<ExchangedBearer> {
  const secrets = [request.idToken, request.secret, exchange.capability];
  const { status, date, retryAfter, body } = await post(exchange, ExchangePath.Exchange, request, secrets, signal);
  if (status !== 200) throw exchangeResponseError(status, retryAfter, body, secrets);
  const parsed = ExchangeAnswer.safeParse(body);
  if (!parsed.success) throw foreignResponseError(status);
  if (parsed.data.actor !== request.actor) throw invalidResponseError("it is for another actor");
  if ("owner" in request && parsed.data.owner !== request.owner) throw invalidResponseError("it is for another owner");
  return { ...parsed.data, lifeMs: parsed.data.expiresAt * 1000 - date };
}

export type ExchangeHttpResponse = {
  readonly status: number;
  /** Upper bound on the service's clock, in epoch milliseconds. Local time if there is no Date header. */
  readonly date: number;
  readonly retryAfter: string | null;
  readonly body: unknown;
};

/** POSTs JSON to the auth service and reads the size-limited response. Throws if there is no response. */
export function post(
  exchange: ExchangeAt,
  path: string,
  content: object,
  secrets: readonly (string | undefined)[],
  signal?: AbortSignal,
): Promise<ExchangeHttpResponse> {
  const headers = {
    "content-type": "application/json",
    ...(exchange.capability === undefined ? {} : { [ExchangeHeader.AccessSecret]: exchange.capability }),
  };
  return callExchange(exchange, path, { method: "POST", headers, body: JSON.stringify(content) }, secrets, signal);
}

/** GETs a public route without sending any secret. */
export function getPublic(exchange: ExchangeAt, path: string, signal?: AbortSignal): Promise<ExchangeHttpResponse> {
  return callExchange(exchange, path, { method: "GET", headers: {} }, [], signal);
}

type HttpRequest = {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
};

async function callExchange(
  exchange: ExchangeAt,
  path: string,
  request: HttpRequest,
  secrets: readonly (string | undefined)[],
  signal = AbortSignal.timeout(DEFAULT_TIMEOUT_MS),
): Promise<ExchangeHttpResponse> {
  const url = routeUrl(exchange, path);
  let status = 0;
  try {
    const response = await sendRequest(url, {
      ...request,
      headers: { ...request.headers, accept: "application/json" },
      isDirect: exchange.capability !== undefined,
      signal,
    });
    const { headers } = response;
    status = response.statusCode ?? 0;
    if (REDIRECTS.has(status)) {
      response.destroy();
      throw unreachableError(url, undefined, secrets);
    }
    return {
      status,
      date: dateOf(headers.date ?? null),
      retryAfter: headers["retry-after"] ?? null,
      body: parseJson((await readResponse(response, MAX_RESPONSE_BYTES)).toString("utf8")),
    };
  } catch (thrown) {
    if (!(thrown instanceof CotalError)) throw unreachableError(url, thrown, secrets);
    throw thrown.code === ErrorCode.ResourceExhausted ? foreignResponseError(status) : thrown;
  }
}

function routeUrl({ url, plaintext = false }: ExchangeAt, path: string): URL {
  if (!URL.canParse(url))
    throw badRequest("the exchange's address is not a valid URL", "use the form https://auth.example");
  const parsed = new URL(url);
  const isPlain = parsed.protocol === "http:";
  if (!isPlain && parsed.protocol !== "https:") throw badRequest("the exchange's address must use https or http");
  if (parsed.username !== "" || parsed.password !== "" || parsed.search !== "" || parsed.hash !== "") {
    throw badRequest(
      "the exchange's address may contain only a host and a path",
      "remove any credentials, query or fragment",
    );
  }
  if (isPlain && !plaintext && !isLoopback(parsed.hostname)) {
    throw new CotalError(ErrorCode.FailedPrecondition, `the exchange at ${parsed.host} is remote, so it requires TLS`, {
      outcome: Outcome.NotExecuted,
      next: "use its https address",
    });
  }
  parsed.pathname = `${parsed.pathname.replace(/\/+$/, "")}${path}`;
  return parsed;
}

/** The Date header is truncated to seconds, so add one to get an upper bound. */
function dateOf(header: string | null): number {
  const date = header === null ? Number.NaN : Date.parse(header);
  return Number.isNaN(date) ? Date.now() : date + 1000;
}

/** Returns undefined unless the body is the auth service's refusal. */
export function refusalIn(body: unknown): { code: ErrorCode; error: string; next: string | undefined } | undefined {
  const { code, error, next } = ExchangeErrorBody.safeParse(body).data ?? {};
  return code !== undefined && error !== undefined && isErrorCode(code) ? { code, error, next } : undefined;
}

/** Whether the auth service itself says that it lacks the route. */
export const lacksRoute = ({ status, body }: ExchangeHttpResponse): boolean =>
  status === 404 && refusalIn(body) !== undefined;

/** Converts an error response to a `CotalError`. For a 429 it includes the retry delay. */
export function exchangeResponseError(
  status: number,
  retryAfter: string | null,
  body: unknown,
  secrets: readonly (string | undefined)[],
): CotalError {
  if (status === 429) return rateLimitError(retryAfter, body);
  const refusal = status < 400 ? undefined : refusalIn(body);
  if (refusal === undefined) return foreignResponseError(status);
  const { code, error, next } = refusal;
  return new CotalError(code, `the exchange rejected the request: ${sanitiseRemoteText(error, secrets)}`, {
    outcome: Outcome.NotExecuted,
    next: next === undefined ? "run cotal doctor, or contact the space's operator" : sanitiseRemoteText(next, secrets),
    details: [{ kind: REFUSED_DETAIL }],
  });
}

function rateLimitError(retryAfter: string | null, body: unknown): CotalError {
  const parsed = ExchangeRateLimitBody.safeParse(body);
  const fromHeader = /^\d{1,5}$/.test(retryAfter ?? "") ? Number(retryAfter) : 0;
  const retryAfterSeconds = parsed.success ? parsed.data.retryAfterSeconds : Math.max(1, fromHeader);
  const limit = parsed.success ? parsed.data.limit : undefined;
  const what = parsed.success ? `connects${limit === undefined ? "" : ` for this ${limit}`}` : "requests";
  return new CotalError(ErrorCode.ResourceExhausted, `too many ${what}; retry in ${retryAfterSeconds} s`, {
    outcome: Outcome.NotExecuted,
    next: `wait ${retryAfterSeconds} s and reduce the request rate, or ask the operator for higher limits`,
    details: [{ kind: LIMITED_DETAIL, retryAfterSeconds, ...(limit === undefined ? {} : { limit }) }],
  });
}

/** The retry delay of a 429 in milliseconds, or `undefined` for any other error. */
export function retryAfterMs(error: CotalError): number | undefined {
  const seconds = error.details.find(({ kind }) => kind === LIMITED_DETAIL)?.["retryAfterSeconds"];
  return typeof seconds === "number" ? seconds * 1000 : undefined;
}

/** Redacts `secrets` from untrusted text and reduces it to one short line. */
export function sanitiseRemoteText(text: string, secrets: readonly (string | undefined)[]): string {
  const known = secrets.filter((secret): secret is string => secret !== undefined && secret !== "");
  const redacted = known.reduce((result, secret) => result.replaceAll(secret, "..."), text);
  return keepStart(redacted, MAX_TEXT).replace(new RegExp(NOT_ONE_LINE, "gu"), " ").trim();
}

/** For a response that does not have the auth service's format, whatever its status. */
export function foreignResponseError(status: number): CotalError {
  const message = `a proxy or another server answered instead of the exchange, with status ${status}`;
  return new CotalError(ErrorCode.Unavailable, message, {
    outcome: Outcome.Unknown,
    next: "check that the address, and any proxy in front of it, lead to the space's auth service",
    details: [{ kind: UNREACHABLE_DETAIL }],
  });
}

export function invalidResponseError(reason: string): CotalError {
  return new CotalError(ErrorCode.Internal, `invalid response from the exchange: ${reason}`, {
    outcome: Outcome.Unknown,
    next: "check its address, and that the auth service and this client are the same version",
  });
}

function unreachableError({ host }: URL, thrown: unknown, secrets: readonly (string | undefined)[]): CotalError {
  const isAborted = thrown instanceof Error && ["AbortError", "TimeoutError"].includes(thrown.name);
  const causeCode =
    thrown instanceof Error && thrown.name !== "AbortError" && "code" in thrown ? thrown.code : undefined;
  const code = typeof causeCode === "string" ? sanitiseRemoteText(causeCode, secrets) : "no response";
  // Omit the cause, which may quote the request.
  return new CotalError(ErrorCode.Unavailable, `cannot reach the exchange at ${host} (${code})`, {
    outcome: Outcome.Unknown,
    next: adviceFor(code),
    details: [{ kind: UNREACHABLE_DETAIL }, ...(isAborted ? [{ kind: LOGIN_TIMEOUT }] : [])],
  });
}

function adviceFor(code: string): string {
  if (/CERT|TLS|SSL|SIGNATURE/.test(code))
    return "check its certificate's host name and validity dates; to trust a private CA, set NODE_EXTRA_CA_CERTS=FILE";
  if (code.startsWith("PROXY_"))
    return "check HTTPS_PROXY, or add the exchange's host to NO_PROXY if the proxy cannot reach it";
  return "check that the auth service is running; its operator can run cotal doctor";
}

/** Whether the exchange was unreachable, rate-limited the request or rejected it with an error code. */
export function isExchangeError(error: CotalError): boolean {
  return error.details.some(({ kind }) => [UNREACHABLE_DETAIL, LIMITED_DETAIL, REFUSED_DETAIL].includes(kind));
}
