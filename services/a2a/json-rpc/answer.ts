/** Answers one JSON-RPC call, with JSON or with server-sent events. */
import { once } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from "node:http";
import type { SendMessageRequest } from "@a2a-js/sdk";
import { isLegacyJsonRpcMethod, isV1JsonRpcMethod } from "@a2a-js/sdk/compat/v0_3";
import { LegacyJsonRpcTransportHandler } from "@a2a-js/sdk/compat/v0_3/server";
import {
  A2AError,
  A2A_ERROR_CODE,
  ContentTypeNotSupportedError,
  RequestMalformedError,
  UnsupportedOperationError,
  VersionNotSupportedError,
  toJsonRpcError,
} from "@a2a-js/sdk/errors";
import { JsonRpcTransportHandler, ServerCallContext } from "@a2a-js/sdk/server";
import { z } from "zod";
import { ErrorCode, isUnreachable, toCotalError } from "../../../shared/core/contract/errors.ts";
import { encodeJson, isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { inexactNumberOffset } from "../../../shared/core/contract/large-numbers.ts";
import type { CallBody } from "./call-body.ts";
import { LEGACY_VERSION, VERSION } from "../tasks/card.ts";
import { withoutNullFields } from "./null-fields.ts";
import { CALLER_LIMIT } from "../../../shared/requests/contract/caller-limits.ts";
import { FILE_LIMIT } from "../../../shared/messaging/contract/files.ts";
import type { CallContext } from "../tasks/context.ts";
import { operationsOf } from "../tasks/operations.ts";

export type Call = {
  readonly request: Pick<IncomingMessage, "headers" | "url">;
  readonly body: CallBody;
  readonly response: ServerResponse;
};

const Envelope = z.object({
  jsonrpc: z.literal("2.0"),
  id: z.union([z.string(), z.int(), z.null()]).default(null),
  method: z.string(),
  params: z.unknown().optional(),
});

/** Python's HTTP client gives up after five silent seconds. */
export const HEARTBEAT_MS = 2000;
export const EVENT_HEADERS = {
  "content-type": "text/event-stream",
  "cache-control": "no-store",
  "x-accel-buffering": "no",
};
const VERSION_HEADER = "a2a-version";
const JSON_TYPE = /^application\/(?:a2a\+)?json\s*(?:;|$)/i;
const REPEAT = "repeat it, with the same messageId if it has one";
export const INTERRUPTED = `the call was interrupted; ${REPEAT}`;

/** The major and minor version that the caller asks for, in a header or in the URL's query. */
function versionOf({ headers, url = "" }: Call["request"]): string | undefined {
  const query = [...new URLSearchParams(url.split("?")[1])];
  const stated = headers[VERSION_HEADER] || query.find(([name]) => name.toLowerCase() === VERSION_HEADER)?.[1];
  return stated ? String(stated).split(".", 2).join(".") : undefined;
}

/** Returns what to change if the method exists only in the other version. */
function versionMismatch(method: string, stated: string | undefined): string | undefined {
  const needed = isV1JsonRpcMethod(method) ? VERSION : isLegacyJsonRpcMethod(method) ? LEGACY_VERSION : undefined;
  if (needed === undefined || needed === (stated ?? LEGACY_VERSION)) return undefined;
  const cause =
    stated === undefined ? `a call without a version is read as ${LEGACY_VERSION}` : `the call asks for ${stated}`;
  return `${method} is a method of A2A ${needed}, but ${cause}; send the header A2A-Version: ${needed}`;
}

export function sendJson(
  response: ServerResponse,
  status: number,
  body: unknown,
  headers: OutgoingHttpHeaders = {},
): void {
  response.writeHead(status, { "content-type": "application/json", ...headers }).end(JSON.stringify(body));
}

/** Returns `undefined` if the fault is not the caller's. */
export function refusalOf(thrown: unknown): Error | undefined {
  if (thrown instanceof A2AError) return thrown;
  const { code, message, next, details } = toCotalError(thrown);
  if (details.some(({ kind }) => kind === CALLER_LIMIT || kind === FILE_LIMIT))
    return new UnsupportedOperationError(`${message}; ${next}`);
  if (code === ErrorCode.BadRequest || code === ErrorCode.Conflict) return new RequestMalformedError(message);
  if (code === ErrorCode.PermissionDenied) return new UnsupportedOperationError(message);
  return undefined;
}

function parseCall(bytes: Buffer): { json: unknown; hasInexactNumber: boolean } {
  const json = parseJson(bytes);
  return { json, hasInexactNumber: json !== undefined && inexactNumberOffset(bytes.toString()) !== undefined };
}

/** Changes `params` itself, because the SDK keeps that object for as long as the call waits. */
function dropParts(params: unknown): void {
  const parts = isObject(params) && isObject(params["message"]) ? params["message"]["parts"] : undefined;
  if (Array.isArray(parts)) parts.length = 0;
}

/** `onFailure` gets the errors that are not the caller's fault. */
export async function answerCall(
  context: CallContext,
  { request, body, response }: Call,
  onFailure: (thrown: unknown) => void,
): Promise<void> {
  const { json, hasInexactNumber } = body.parse(parseCall);
  const call = Envelope.safeParse(json).data;
  const sendError = (error: object): void => {
    const reply = { jsonrpc: "2.0", id: call?.id ?? null, error };
    if (response.headersSent) response.end(eventOf(reply));
    else sendJson(response, 200, reply);
  };
  const translate = (thrown: unknown): Error => {
    const refusal = context.signal.aborted ? new Error(INTERRUPTED) : refusalOf(thrown);
    if (refusal !== undefined) return refusal;
    onFailure(thrown);
    const error = toCotalError(thrown);
    return new Error(
      isUnreachable(error) || error.code === ErrorCode.Internal ? INTERRUPTED : `${error.message}; ${REPEAT}`,
    );
  };

  try {
    if (!JSON_TYPE.test(request.headers["content-type"] ?? ""))
      throw new ContentTypeNotSupportedError("send application/json");
    if (json === undefined) return sendError({ code: A2A_ERROR_CODE.PARSE_ERROR, message: "the body is not JSON" });
    if (call === undefined)
      return sendError({ code: A2A_ERROR_CODE.INVALID_REQUEST, message: "this is not a JSON-RPC request" });
    if (hasInexactNumber)
      throw new RequestMalformedError("the call has a number that is too large to read exactly; write it as a string");
    const stated = versionOf(request);
    const version = stated ?? LEGACY_VERSION;
    if (version !== VERSION && version !== LEGACY_VERSION)
      throw new VersionNotSupportedError(`A2A-Version must be ${VERSION} or ${LEGACY_VERSION}`);
    const mismatch = versionMismatch(call.method, stated);
    if (mismatch !== undefined) return sendError({ code: A2A_ERROR_CODE.METHOD_NOT_FOUND, message: mismatch });
    const Handler = version === VERSION ? JsonRpcTransportHandler : LegacyJsonRpcTransportHandler;
    const params = withoutNullFields(call.params ?? {});
    const onStored = (request: SendMessageRequest): void => {
      for (const copy of [call.params, params, request]) dropParts(copy);
      body.hold.reduceTo(encodeJson(json).length);
    };
    const operations = operationsOf(context, { translate, onStored, isLegacy: version === LEGACY_VERSION });
    const reply = await new Handler(operations).handle({ ...call, params }, new ServerCallContext());
    return Symbol.asyncIterator in reply
      ? await sendEvents(response, reply, context.signal)
      : sendJson(response, 200, reply);
  } catch (thrown) {
    return sendError(toJsonRpcError(translate(thrown)));
  }
}

export const eventOf = (value: unknown): string => `data: ${JSON.stringify(value)}\n\n`;

/** The headers wait for the first event, so that a refusal is an ordinary reply. */
async function sendEvents(
  response: ServerResponse,
  events: AsyncIterable<unknown>,
  signal: AbortSignal,
): Promise<void> {
  const heartbeat = setInterval(() => {
    if (response.headersSent && !response.writableNeedDrain) response.write(":\n\n");
  }, HEARTBEAT_MS);
  try {
    for await (const event of events) {
      if (!response.headersSent) response.writeHead(200, EVENT_HEADERS);
      if (!response.write(eventOf(event))) await once(response, "drain", { signal });
    }
    response.end();
  } finally {
    clearInterval(heartbeat);
  }
}
