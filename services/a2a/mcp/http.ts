/**
 * Answers one call of MCP's Streamable HTTP with the official SDK, in its revisions with and without a handshake.
 *
 * Invariants
 * 1. Nothing lasts beyond the call. There is no session, so any instance can answer the next one.
 * 2. It returns only after the tool has, so a closed connection never interrupts a write.
 */
import { randomUUID } from "node:crypto";
import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { ReadableStream } from "node:stream/web";
import { INVALID_REQUEST, PARSE_ERROR, createMcpHandler } from "@modelcontextprotocol/server";
import { z } from "zod";
import { MCP_PATH, RelayHeader } from "../../../shared/a2a/contract/server.ts";
import { systemCode } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { type Call, HEARTBEAT_MS, sendJson } from "../json-rpc/answer.ts";
import type { CallContext } from "../tasks/context.ts";
import { ask } from "./ask.ts";
import { serverOf } from "./server.ts";

/** The tools never change during a call, so a subscription would only use up one of the caller's open calls. */
const HANDLER_OPTIONS = { responseMode: "sse", keepAliveMs: HEARTBEAT_MS, maxSubscriptions: 0 } as const;
const EVENT_STREAM = "text/event-stream";

/** A call that did not come through the proxy is never repeated. */
const RelayHeaders = z.object({
  [RelayHeader.CallId]: z
    .string()
    .regex(ID_TOKEN)
    .catch(() => randomUUID()),
  [RelayHeader.WaitedMs]: z.coerce.number().min(0).catch(0),
});

/** `onFailure` gets the errors that are not the caller's fault. */
export async function answerMcpCall(
  context: CallContext,
  { request, body, response }: Call,
  onFailure: (thrown: unknown) => void,
): Promise<void> {
  const parsedBody = body.parse(parseJson);
  if (parsedBody === undefined) return sendError(response, PARSE_ERROR, "the body is not JSON");
  // A batch would count as one call against the limits.
  if (Array.isArray(parsedBody)) return sendError(response, INVALID_REQUEST, "send each message in a call of its own");

  const relayed = RelayHeaders.parse(request.headers);
  const call = { id: relayed[RelayHeader.CallId], startedAt: Date.now() - relayed[RelayHeader.WaitedMs], onFailure };
  let running: Promise<unknown> | undefined;
  const server = serverOf(context.publication, (args, onProgress) => {
    const result = ask(context, args, { ...call, onProgress });
    running = result;
    return result;
  });
  const handler = createMcpHandler(() => server, HANDLER_OPTIONS);
  try {
    const reply = await handler.fetch(webRequestOf(request.headers), { parsedBody: withoutNullArguments(parsedBody) });
    const isConverted =
      reply.headers.get("content-type") === EVENT_STREAM && !request.headers.accept?.includes(EVENT_STREAM);
    await (isConverted ? sendLastEvent(response, reply) : sendReply(response, reply));
  } finally {
    await running;
    await handler.close();
  }
}

function sendError(response: ServerResponse, code: number, message: string): void {
  sendJson(response, 400, { jsonrpc: "2.0", id: null, error: { code, message } });
}

/** The SDK gets only the headers that it reads, and so never the token. It does not read the URL. */
function webRequestOf(all: IncomingHttpHeaders): Request {
  const headers = Object.entries(all)
    .filter(([name]) => name === "content-type" || name.startsWith("mcp-"))
    .map(([name, value]): [string, string] => [name, String(value)]);
  headers.push(["accept", `application/json, ${EVENT_STREAM}`]);
  return new Request(`http://localhost${MCP_PATH}`, { method: "POST", headers });
}

function withoutNullArguments(message: unknown): unknown {
  const params = isObject(message) ? message["params"] : undefined;
  if (!isObject(message) || !isObject(params) || params["arguments"] !== null) return message;
  return { ...message, params: { ...params, arguments: {} } };
}

/** For a client that has not asked for a stream. Earlier events only report progress. */
async function sendLastEvent(response: ServerResponse, reply: Response): Promise<void> {
  const last = (await reply.text()).split("\n").findLast((line) => line.startsWith("data: "));
  if (last === undefined) return void response.writeHead(503).end();
  response.writeHead(reply.status, { "content-type": "application/json" }).end(last.slice("data: ".length));
}

async function sendReply(response: ServerResponse, { status, headers, body }: Response): Promise<void> {
  // The server decides whether the connection stays open.
  response.writeHead(status, Object.fromEntries([...headers].filter(([name]) => name !== "connection")));
  if (body === null) return void response.end();
  try {
    await pipeline(Readable.fromWeb(body as ReadableStream), response);
  } catch (thrown) {
    // A client may leave at any time.
    if (systemCode(thrown) !== "ERR_STREAM_PREMATURE_CLOSE" && !response.req.socket.destroyed) throw thrown;
  }
}
