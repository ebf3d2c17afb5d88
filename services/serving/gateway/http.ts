/**
 * The gateway's HTTP server. It holds no state of its own, so any gateway can answer any request.
 *
 * Invariants
 * 1. Host and Origin are checked before a body is read. No header affects who the caller is.
 * 2. Every error response is one of `REFUSALS`. Requests are never logged.
 */
import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Readable } from "node:stream";
import Fastify, { type FastifyInstance, type FastifyReply } from "fastify";
import type { z } from "zod";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import {
  CommandRequest,
  DiscoveryQuery,
  MAX_BODY_BYTES,
  ReadRequest,
  ServingRoute,
} from "../../../shared/serving/contract/http-shapes.ts";
import { ROUTE_PROFILE } from "../../../shared/serving/rows/records.ts";
import { type Reason, Refusal, UNSUPPORTED_PROFILES, refuse } from "../../../shared/serving/contract/refusals.ts";
import { hasEnded } from "../../../shared/serving/contract/views.ts";
import { type HttpServer, httpServer } from "../../../shared/daemon/http/server.ts";
import type { TlsFiles } from "../../../shared/daemon/http/tls.ts";
import { TLS_SOURCE } from "../config.ts";
import type { GatewayTelemetry } from "../telemetry.ts";
import { type RequestContext, handleCommand } from "./command.ts";
import { handleDiscovery, handleRead } from "./read.ts";
import { POLL_MS } from "./receipts.ts";

const BODY_TIMEOUT_MS = 5000;
const HEADERS = { "cache-control": "no-store", "x-content-type-options": "nosniff" };

export type GatewayOptions = {
  readonly host: string;
  readonly port: number;
  readonly tls?: TlsFiles | undefined;
  /** Allowed names in the Host header, in lower case and without a port. */
  readonly hosts: readonly string[];
  readonly origins: readonly string[];
  /** Looks up a space by name. Throws if the gateway does not serve it. */
  readonly realm: RequestContext["realm"];
  readonly telemetry: GatewayTelemetry;
  readonly bodyTimeoutMs?: number;
};

export type Gateway = { readonly port: number; readonly close: () => Promise<void> };

export async function startGateway(options: GatewayOptions): Promise<Gateway> {
  let server: HttpServer | undefined;
  let isClosing = false;
  const app = Fastify({
    serverFactory: (handle) => (server = httpServer(handle, options.tls, TLS_SOURCE, options.telemetry.onTls)).server,
    frameworkErrors: (error, _request, reply) => sendRefusal(options, reply, error),
    return503OnClosing: false,
    forceCloseConnections: false,
  });
  app.addHook("onRequest", (request, reply, done) => {
    reply.headers(HEADERS);
    const reason = checkHeaders(options, request.headers) ?? (request.is404 ? unknownRoute(request.url) : undefined);
    done(reason && refuse(reason));
  });
  app.removeAllContentTypeParsers();
  app.addContentTypeParser("application/json", (_request: unknown, body: Readable) =>
    readJson(body, options.bodyTimeoutMs),
  );
  app.setErrorHandler((error, _request, reply) => sendRefusal(options, reply, error));
  addRoutes(app, options, (reply) => ({ realm: options.realm, isOpen: () => !isClosing && !reply.raw.destroyed }));

  const close = async (): Promise<void> => {
    isClosing = true;
    // Waiting requests notice at their next poll, and answer with the stage that they have seen.
    await waitAtMost(app.close(), 1.5 * POLL_MS);
    server?.forceClose();
  };
  try {
    await app.listen({ host: options.host, port: options.port });
  } catch (error) {
    await close();
    throw error;
  }
  return { port: (app.server.address() as AddressInfo).port, close };
}

function addRoutes(
  app: FastifyInstance,
  options: GatewayOptions,
  context: (reply: FastifyReply) => RequestContext,
): void {
  const { responded } = options.telemetry;
  app.get(ServingRoute.Discovery, async (request, reply) => {
    const discovery = await handleDiscovery(context(reply), parse(DiscoveryQuery, request.query));
    responded("discovery");
    return discovery;
  });
  app.post(ServingRoute.Command, async (request, reply) => {
    const receipt = await handleCommand(context(reply), parse(CommandRequest, request.body));
    responded(receipt.stage);
    reply.code(hasEnded(receipt.status) ? 200 : 202);
    return receipt;
  });
  app.post(ServingRoute.Read, async (request, reply) => {
    try {
      const response = await handleRead(context(reply), parse(ReadRequest, request.body), (status) =>
        eventStream(reply).write(status === undefined ? ":\n\n" : formatEvent("status", status)),
      );
      responded("read");
      if (response !== undefined) return response;
    } catch (error) {
      if (!reply.sent) throw error;
      reply.raw.write(formatEvent("refusal", bodyOf(toRefusal(options, error))));
    }
    reply.raw.end();
    return undefined;
  });
}

/** Turns the response into an event stream, unless it already is one. */
function eventStream(reply: FastifyReply): ServerResponse {
  if (!reply.sent)
    reply.hijack().raw.writeHead(200, { ...HEADERS, "content-type": "text/event-stream", "x-accel-buffering": "no" });
  return reply.raw;
}

const formatEvent = (name: string, data: object): string => `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`;

function checkHeaders(
  { hosts, origins }: GatewayOptions,
  { host = "", origin }: IncomingHttpHeaders,
): Reason | undefined {
  if (!hosts.includes(host.replace(/:\d+$/, "").toLowerCase())) return "foreign_host";
  return origin === undefined || origins.includes(origin) ? undefined : "foreign_origin";
}

/** An API that the specification names but does not define has a refusal of its own. */
function unknownRoute(url: string): Reason {
  const [, name = ""] = url.replace(ROUTE_PROFILE, "").split(/[/?]/);
  return UNSUPPORTED_PROFILES.get(name) ?? "unknown_route";
}

/** Fastify's own parser has no time limit. Malformed JSON becomes `undefined`, which no schema accepts. */
function readJson(body: Readable, timeoutMs = BODY_TIMEOUT_MS): Promise<unknown> {
  let timer: NodeJS.Timeout;
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let size = 0;
    timer = setTimeout(() => reject(refuse("body_timeout")), timeoutMs);
    body.on("data", (chunk: Buffer) => {
      size += chunk.length;
      if (size > MAX_BODY_BYTES) reject(refuse("body_too_large"));
      else chunks.push(chunk);
    });
    body.on("end", () => resolve(parseJson(Buffer.concat(chunks))));
    body.on("error", () => reject(refuse("malformed")));
  }).finally(() => clearTimeout(timer));
}

function parse<T>(schema: z.ZodType<T>, value: unknown): T {
  const parsed = schema.safeParse(value);
  if (!parsed.success) throw refuse("malformed");
  return parsed.data;
}

function sendRefusal(options: GatewayOptions, reply: FastifyReply, error: unknown): void {
  const refusal = toRefusal(options, error);
  // Do not keep reading a body that was refused.
  if (!reply.request.raw.complete) reply.header("connection", "close");
  void reply.code(refusal.status).send(bodyOf(refusal));
}

function toRefusal({ telemetry }: GatewayOptions, error: unknown): Refusal {
  const refusal = error instanceof Refusal ? error : refuse(reasonFor(error));
  if (refusal.reason === "unavailable" || refusal.reason === "invalid_evidence") telemetry.requestFailed(error);
  telemetry.responded(refusal.reason);
  return refusal;
}

/** Fastify's errors have a status. Anything else came from the broker or the ledger. */
function reasonFor(error: unknown): Reason {
  const status = error instanceof Error && "statusCode" in error ? Number(error.statusCode) : 500;
  if (status === 415) return "unsupported_media_type";
  return status < 500 ? "malformed" : "unavailable";
}

const bodyOf = ({ reason, message, next, evidence }: Refusal): object => ({ reason, message, next, ...evidence });
