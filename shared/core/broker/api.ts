/**
 * Sends JetStream API requests and parses their responses.
 *
 * An API error means that nothing changed. After a timeout the outcome is unknown (see `errors.ts`).
 */
import { type Msg, type NatsConnection, NoRespondersError } from "@nats-io/transport-node";
import { type RetryPolicy, retry } from "../async/retry.ts";
import { isApiRead } from "../contract/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome } from "../contract/errors.ts";
import { isObject } from "../contract/json.ts";
import { request } from "./connection/requests.ts";
import { type ApiFault, fromApi, fromNats } from "./errors.ts";

export const API_TIMEOUT_MS = 5000;

/** While the broker applies a changed account, as after a rotation or a revocation, that account's API has no responder. */
const DURING_ACCOUNT_UPDATE: RetryPolicy = {
  retryIf: ({ cause }) => cause instanceof NoRespondersError,
  delay: { baseMs: 35, capMs: 280, jitter: 0 },
  attempts: 5,
};
/** The broker then also drops the replies that are on their way. A read is safe to send twice. */
const RESEND_READ_MS = 2500;

export type Json = { readonly [key: string]: unknown };

/**
 * Sends a request, with an empty payload if there is no `body`. `action` prefixes error messages. A response whose
 * error number is `expected` is returned, which is much cheaper than throwing it.
 */
export async function apiRequest(
  nc: NatsConnection,
  subject: string,
  action: string,
  body?: object,
  timeoutMs: number = API_TIMEOUT_MS,
  expected?: readonly number[],
): Promise<Json> {
  let data: Uint8Array;
  try {
    ({ data } = await rawApiRequest(
      nc,
      subject,
      body === undefined ? "" : Buffer.from(JSON.stringify(body)),
      timeoutMs,
    ));
  } catch (thrown) {
    throw fromNats(thrown, action);
  }
  return parseApiResponse(data, action, expected);
}

/** Returns the unparsed response, and throws the errors of nats.js. */
export function rawApiRequest(
  nc: NatsConnection,
  subject: string,
  data: Uint8Array | string,
  timeoutMs: number = API_TIMEOUT_MS,
): Promise<Msg> {
  const options = { timeoutMs, resendAfterMs: isApiRead(subject) ? RESEND_READ_MS : undefined };
  return retry(DURING_ACCOUNT_UPDATE, () => request(nc, subject, data, options));
}

/** Parses an API response. Throws if it is malformed or reports an error that is not `expected`. */
export function parseApiResponse(data: Uint8Array, action: string, expected?: readonly number[]): Json {
  const response = parseObject(data);
  if (response === undefined) {
    throw new CotalError(ErrorCode.Internal, `${action}: the broker's response is not a JSON object`, {
      outcome: Outcome.Unknown,
    });
  }
  const fault = faultOf(response["error"]);
  if (fault !== undefined && expected?.includes(fault.err_code ?? 0) !== true) throw fromApi(fault, action);
  return response;
}

const utf8 = new TextDecoder();

function parseObject(data: Uint8Array): Json | undefined {
  try {
    return asObject(JSON.parse(utf8.decode(data)));
  } catch {
    return undefined;
  }
}

export function asObject(value: unknown): Json | undefined {
  return isObject(value) ? value : undefined;
}

function faultOf(value: unknown): ApiFault | undefined {
  const error = asObject(value);
  if (error === undefined) return undefined;
  const { code, err_code: number, description } = error;
  return {
    code: typeof code === "number" ? code : 500,
    err_code: typeof number === "number" ? number : undefined,
    description: typeof description === "string" ? description : undefined,
  };
}

/** Reads a required field of an API response. */
export function objectIn(response: Json, field: string): Json {
  return asObject(response[field]) ?? missing(field);
}

export function numberIn(response: Json, field: string): number {
  const value = response[field];
  return typeof value === "number" ? value : missing(field);
}

function missing(field: string): never {
  throw new CotalError(ErrorCode.Internal, `the broker's response is missing ${JSON.stringify(field)}`, {
    outcome: Outcome.Unknown,
  });
}
