/**
 * An HTTP listener of the auth service (§10). It serves one space's token exchange, bearer verification keys
 * and health, using only that space's keys and ledger. Process-wide health and metrics are served separately.
 *
 * Invariants
 * 1. A loopback listener listens only on a loopback address or inside its container, and its guarded routes require the
 *    access secret. A public listener has none and relies on the caller's credential.
 * 2. A request with an `Origin` header comes from a browser. Only a public listener accepts it, from a listed origin.
 * 3. Bodies are JSON of at most 64 KiB, unless a route allows more. Query strings are rejected to keep tokens out of URLs.
 * 4. Every response is built here, including for unknown routes and invalid HTTP, and none echoes the request.
 * 5. The peer address is the socket's. `X-Forwarded-For` is honoured only from a configured proxy.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import type { RequestListener } from "node:http";
import helmet from "@fastify/helmet";
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from "fastify";
import { CotalError, ErrorCode, systemCode } from "../../../shared/core/contract/errors.ts";
import { ExchangeHeader } from "../../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import type { BearerKey } from "../../../shared/identity/keys/bearer.ts";
import { holdBodyOf } from "../../../shared/daemon/http/body.ts";
import { type HttpServer, httpServer } from "../../../shared/daemon/http/server.ts";
import type { TlsEvent, TlsFiles } from "../../../shared/daemon/http/tls.ts";
import { admitOrigin, isPreflight } from "./cors.ts";
import { TLS_SETTING } from "./tls-settings.ts";
import {
  MAX_BODY_BYTES,
  NO_ACCESS_SECRET,
  NO_HTTP,
  NO_ORIGIN,
  NO_QUERY,
  NO_ROUTE,
  TOO_SLOW,
  UNAUTHENTICATED_PATHS,
  frameworkErrorResponse,
  clientErrorStatus,
} from "./http-refusals.ts";
import type { RouteResponse } from "./refusals.ts";

export type Peer = {
  readonly listener: ListenerKind;
  readonly address: string | undefined;
  /** Whether the request has the loopback listener's access secret. For a route that needs it only for some requests. */
  readonly hasAccessSecret?: boolean;
};

export type HttpRoute = {
  readonly method: "GET" | "POST";
  readonly path: string;
  /** Requires the access secret on a loopback listener. */
  readonly guarded: boolean;
  readonly maxBodyBytes?: number;
  readonly handle: (body: unknown, peer: Peer) => Promise<RouteResponse> | RouteResponse;
};

export type ListenerAccess =
  | {
      readonly listener: typeof ListenerKind.Loopback;
      /** The access secret. Generated at each start, or shared by all instances when running in containers. */
      readonly accessSecret: string;
      /** `machine` binds a loopback address. `container` relies on the port being published only on loopback. */
      readonly reach: "machine" | "container";
    }
  | {
      readonly listener: typeof ListenerKind.Public;
      /** Omitted when a proxy terminates TLS. */
      readonly tls?: TlsFiles;
      /** Addresses and networks whose `X-Forwarded-For` is trusted. */
      readonly proxies: readonly string[];
      /** The origins of the web pages that may call it. Default: none. */
      readonly origins?: readonly string[] | undefined;
      readonly onTls: (event: TlsEvent) => void;
    };

export type ListenerOptions = {
  readonly kind: ListenerAccess;
  /** An IP address. */
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
  /** Name of the listen address setting, for error messages. */
  readonly setting: string;
  readonly jwks: () => readonly BearerKey["jwk"][];
  readonly isReady: () => boolean;
  readonly routes: readonly HttpRoute[];
  readonly onEvent: (event: ResponseEvent) => void;
};

/** For metrics and logs. `route` is the declared path, never the requested URL. */
export type ResponseEvent = {
  readonly route: string;
  readonly status: number;
  /** For an error response, one of a fixed set of reasons. */
  readonly reason?: string;
  readonly cause?: unknown;
};

export type OpenListener = { readonly port: number; readonly url: string; readonly close: () => Promise<void> };

const LOOPBACK: ReadonlySet<string> = new Set(["127.0.0.1", "::1"]);

/** Starts listening. Throws `failed-precondition` if the options are unsafe or the address is unavailable. */
export async function startListener(options: ListenerOptions): Promise<OpenListener> {
  const { host, port, kind, setting } = options;
  assertSafeOptions(options);
  const tls = kind.listener === ListenerKind.Public ? kind.tls : undefined;
  const { app, forceClose } = buildApp(kind, tls);
  await app.register(helmet);
  registerHooks(app, options);
  registerRoutes(app, options);
  const close = async (): Promise<void> => {
    const closing = app.close();
    forceClose();
    await closing;
  };
  try {
    await app.listen({ host, port });
  } catch (cause) {
    await close();
    throw new CotalError(
      ErrorCode.FailedPrecondition,
      `the ${kind.listener} exchange can't listen on ${host}:${port} (${systemCode(cause) ?? "unknown error"})`,
      { next: `set ${setting} to a free address on this machine`, cause },
    );
  }
  const address = app.server.address();
  const bound = typeof address === "object" && address !== null ? address.port : port;
  const urlHost = host.includes(":") ? `[${host}]` : host;
  return { port: bound, url: `${tls === undefined ? "http" : "https"}://${urlHost}:${bound}`, close };
}

function buildApp(
  kind: ListenerAccess,
  tls: TlsFiles | undefined,
): { readonly app: FastifyInstance; readonly forceClose: () => void } {
  const { proxies, onTls } = kind.listener === ListenerKind.Public ? kind : { proxies: [], onTls: () => undefined };
  let server: HttpServer | undefined;
  const app = fastify({
    serverFactory: (handle) => (server = httpServer(handle as RequestListener, tls, TLS_SETTING, onTls)).server,
    logger: false,
    bodyLimit: MAX_BODY_BYTES,
    forceCloseConnections: true,
    exposeHeadRoutes: false,
    routerOptions: { maxParamLength: 100 },
    return503OnClosing: true,
    clientErrorHandler: (error, socket) => {
      if (!socket.destroyed) socket.end(error.code === "ERR_HTTP_REQUEST_TIMEOUT" ? TOO_SLOW : NO_HTTP);
    },
    frameworkErrors: (error, _request, reply) => void send(reply, frameworkErrorResponse(error.statusCode)),
    ...(proxies.length === 0 ? {} : { trustProxy: [...proxies] }),
  });
  // Accept JSON bodies only.
  app.removeContentTypeParser("text/plain");
  return { app, forceClose: () => server?.forceClose() };
}

function registerRoutes(app: FastifyInstance, options: ListenerOptions): void {
  const { jwks, isReady, routes } = options;
  const { listener } = options.kind;
  const builtIn: HttpRoute[] = [
    get(UNAUTHENTICATED_PATHS.jwks, () => ({ status: 200, body: { keys: jwks() } })),
    get(UNAUTHENTICATED_PATHS.live, () => ({ status: 200, body: { status: "ok" } })),
    get(UNAUTHENTICATED_PATHS.ready, () =>
      isReady() ? { status: 200, body: { status: "ok" } } : { status: 503, body: { status: "failing" } },
    ),
  ];
  const hasAccessSecret = accessSecretCheck(options.kind);
  for (const { method, path, guarded, maxBodyBytes = MAX_BODY_BYTES, handle } of [...builtIn, ...routes]) {
    app.route({
      method,
      url: path,
      bodyLimit: maxBodyBytes,
      config: { guarded },
      handler: async (request, reply) => {
        const peer = { listener, address: request.ip, hasAccessSecret: hasAccessSecret(request) };
        return send(reply, await handle(request.body, peer));
      },
    });
  }
}

function get(path: string, handle: HttpRoute["handle"]): HttpRoute {
  return { method: "GET", path, guarded: false, handle };
}

function registerHooks(app: FastifyInstance, { kind, onEvent }: ListenerOptions): void {
  const hasAccessSecret = accessSecretCheck(kind);
  const screenRequest = (request: FastifyRequest): RouteResponse | undefined => {
    if (request.url.includes("?")) return NO_QUERY;
    const needsSecret = kind.listener === ListenerKind.Loopback && isGuarded(request.routeOptions.config);
    return needsSecret && !hasAccessSecret(request) ? NO_ACCESS_SECRET : undefined;
  };
  const origins = kind.listener === ListenerKind.Public ? (kind.origins ?? []) : [];
  app.addHook("onRequest", async (request, reply) => {
    const refusal = admitOrigin(request, reply, origins) ? screenRequest(request) : NO_ORIGIN;
    if (refusal !== undefined) await send(reply, refusal);
    else if (isPreflight(request)) await reply.code(204).send();
    else if (!(await holdBodyOf(reply.raw, request.routeOptions.bodyLimit)))
      await send(reply, frameworkErrorResponse(503));
  });
  app.addHook("onResponse", (request, reply, done) => {
    const reason = reasons.get(reply);
    const why = reason === undefined ? {} : { reason };
    onEvent({ route: request.routeOptions.url ?? "none", status: reply.statusCode, ...why });
    done();
  });
  app.setNotFoundHandler((_request, reply) => send(reply, NO_ROUTE));
  app.setErrorHandler((error, request, reply) => {
    const status = clientErrorStatus(error);
    if (status === undefined) onEvent({ route: request.routeOptions.url ?? "none", status: 500, cause: error });
    return send(reply, frameworkErrorResponse(status, request.routeOptions.bodyLimit));
  });
}

/** A public listener has no access secret, so there no request has it. */
function accessSecretCheck(kind: ListenerAccess): (request: FastifyRequest) => boolean {
  if (kind.listener === ListenerKind.Public) return () => false;
  const expected = digest(kind.accessSecret);
  return ({ headers }) => {
    const given = headers[ExchangeHeader.AccessSecret];
    return typeof given === "string" && timingSafeEqual(digest(given), expected);
  };
}

function isGuarded(config: object): boolean {
  return Reflect.get(config, "guarded") === true;
}

const digest = (text: string): Buffer => createHash("sha256").update(text).digest();

/** Passes each rejection reason to the `onResponse` hook, which cannot see the body. */
const reasons = new WeakMap<FastifyReply, string>();

function send(reply: FastifyReply, { status, headers, body }: RouteResponse): FastifyReply {
  const reason: unknown = Reflect.get(body, "reason");
  if (typeof reason === "string") reasons.set(reply, reason);
  return reply
    .code(status)
    .headers({ "cache-control": "no-store", ...headers })
    .send(body);
}

function assertSafeOptions({ kind, host, setting }: ListenerOptions): void {
  if (kind.listener === ListenerKind.Public) return;
  const reason =
    kind.reach === "container" || LOOPBACK.has(host)
      ? kind.accessSecret.length < 32 && "the access secret must have at least 32 characters"
      : `${host} is not a loopback address`;
  if (reason === false) return;
  throw new CotalError(ErrorCode.FailedPrecondition, `cannot start the loopback exchange: ${reason}`, {
    next: `listen on 127.0.0.1 (${setting})`,
  });
}
