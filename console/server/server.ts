/**
 * The console's HTTP server.
 *
 * Invariants
 * 1. A request with an unknown `Host` gets no page or data, which defeats DNS rebinding.
 * 2. All data is behind POST requests with a JSON body or a file. A browser's must come from the console's own origin.
 * 3. Pages may load nothing from other hosts, and may not turn strings into scripts or HTML.
 */
import type { AddressInfo } from "node:net";
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from "fastify";
import { z } from "zod";
import { safeAddress } from "../../shared/local/sign-in/oidc/address.ts";
import { CotalError, ErrorCode, badRequest, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { callProcedure } from "./api/index.ts";
import { openTerminal } from "./api/terminal.ts";
import type { Assets } from "./assets.ts";
import { addCliSignIn } from "./cli-sign-in.ts";
import type { ConsoleSettings } from "./config.ts";
import { readCookie, setCookie } from "./cookies.ts";
import { addFileRoutes } from "./files.ts";
import { type BrowserKeys, type Login, Logins } from "./logins.ts";
import { addProviderSignIn } from "./provider-sign-in.ts";
import { createRateLimiter } from "./rate-limits.ts";
import { addStreamRoutes, sendLines, trackStream } from "./stream/routes.ts";
import { OVERLOADED, holdBodyOf } from "../../shared/daemon/http/body.ts";
import { countHeldBytes } from "../../shared/daemon/process/held-bytes.ts";
import { type Metrics, createMetrics } from "../../shared/daemon/process/metrics.ts";
import { CliPath } from "../../cli/console/messages.ts";
import { MAX_UPLOAD_BYTES } from "../../shared/agents/contract/upload-limits.ts";

export type ConsoleServer = { readonly url: string; readonly close: () => Promise<void> };

const POLICY =
  "default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'";
/** xterm.js needs inline styles, so it runs in a frame with its own policy. */
const TERMINAL_POLICY = `${POLICY}; style-src 'self' 'unsafe-inline'; frame-ancestors 'self'`;
const HEADERS = {
  "content-security-policy": `${POLICY}; style-src 'self'; frame-src 'self'; frame-ancestors 'none'`,
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "cache-control": "no-store",
};

const STATUS: Readonly<Partial<Record<string, number>>> = {
  [ErrorCode.Unauthenticated]: 401,
  [ErrorCode.PermissionDenied]: 403,
  [ErrorCode.NotFound]: 404,
  [ErrorCode.ResourceExhausted]: 429,
  [ErrorCode.Internal]: 500,
  [ErrorCode.Unavailable]: 503,
  [ErrorCode.DeadlineExceeded]: 504,
};

/** Reveals nothing, so it is served for any `Host`. */
const LIVE_PATH = "/livez";
/**
 * Signed-in users send these without a browser's keys, so a limit by address would let others lock them out. Pages come
 * from memory, and the other two are refused at once without the key of a running `cotal console`.
 */
const UNLIMITED_ROUTES: ReadonlySet<string | undefined> = new Set(["/*", CliPath.Poll, CliPath.Answer]);

export const createConsoleMetrics = (): Metrics => createMetrics({ daemon: "console", processMetrics: false });

export async function startConsole(
  settings: ConsoleSettings,
  assets: Assets,
  metrics: Metrics = createConsoleMetrics(),
): Promise<ConsoleServer> {
  const { space, exchange, url, hosts = [] } = settings;
  if (url !== undefined && safeAddress(url) === undefined)
    throw badRequest("COTAL_CONSOLE_URL must use https, or http on loopback");
  const app = fastify({ bodyLimit: 1024 * 1024, requestTimeout: 30_000, forceCloseConnections: true });
  app.server.maxConnections = 2048;
  app.removeContentTypeParser("text/plain");
  app.setErrorHandler((thrown, _request, reply) => sendError(reply, thrown));
  let ownOrigin = "";
  const origin = (): string => ownOrigin;
  const logins = new Logins(settings);
  const limit = createRateLimiter(settings);
  app.addHook("onRequest", async (request, reply) => {
    reply.headers(HEADERS);
    const route = request.routeOptions.url;
    if (route === LIVE_PATH) return;
    assertOwnOrigin(request, ownOrigin, hosts);
    if (UNLIMITED_ROUTES.has(route)) return;
    const actor = logins.find(keysOf(request, ownOrigin))?.session.me.id;
    limit({ actor, address: request.ip }, (seconds) => void reply.header("retry-after", seconds));
  });
  // This runs after a route's own check of the sign-in.
  app.addHook("preParsing", async ({ routeOptions }, reply) => {
    if (await holdBodyOf(reply.raw, routeOptions.bodyLimit)) return;
    reply.header("retry-after", 1);
    throw notExecuted(ErrorCode.ResourceExhausted, OVERLOADED, "try again");
  });
  const stopCounting = countHeldBytes(metrics);
  app.addHook("onClose", async () => stopCounting());
  app.get(LIVE_PATH, async () => ({ status: "ok" }));
  app.addHook("onClose", () => logins.close());
  addCliSignIn(app, logins, space, origin);
  if (exchange !== undefined) addProviderSignIn(app, logins, { space, exchange, origin });
  app.post("/api/signInOptions", async () => ({ provider: exchange !== undefined }));
  addApi(app, logins, origin, metrics);
  addPages(app, assets);
  await app.listen({ host: settings.listen, port: settings.port });
  ownOrigin = new URL(url ?? `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`).origin;
  return { url: ownOrigin, close: () => app.close() };
}

/** A POST must have the console's `Origin`. On a `/cli/` route it must have none, which excludes browsers. */
function assertOwnOrigin(
  { headers, method, routeOptions }: FastifyRequest,
  origin: string,
  cliHosts: readonly string[],
): void {
  const isCli = routeOptions.url?.startsWith("/cli/") === true;
  const isKnownHost = headers.host === new URL(origin).host || (isCli && cliHosts.includes(headers.host ?? ""));
  if (isKnownHost && (method !== "POST" || headers.origin === (isCli ? undefined : origin))) return;
  throw notExecuted(ErrorCode.PermissionDenied, "the request has an unknown host or origin", `open ${origin}`);
}

const keysOf = (request: FastifyRequest, origin: string): BrowserKeys => ({
  cookie: readCookie(request, origin, "session"),
  key: String(request.headers["x-console-key"]),
});

function addApi(app: FastifyInstance, logins: Logins, origin: () => string, metrics: Metrics): void {
  const loginOf = (request: FastifyRequest): Login => logins.require(keysOf(request, origin()));
  const streams = addStreamRoutes(app, loginOf, metrics);
  addFileRoutes(app, loginOf);
  // Trades the token of a one-time link for the cookie and key that identify a browser (see `logins.ts`).
  app.post("/api/redeem", async (request, reply) => {
    const { cookie, key } = logins.redeem(
      z.object({ token: z.string() }).parse(request.body).token,
      keysOf(request, origin()),
    );
    setCookie(reply, origin(), "session", cookie);
    return { key };
  });
  app.post("/api/signOut", async (request) => logins.signOut(keysOf(request, origin())));
  app.post("/api/terminal", async (request, reply) => {
    const login = loginOf(request);
    return sendLines(reply, await openTerminal(login, request.body, trackStream(login, reply)));
  });
  // Only a signed-in browser may send this much. Base64 adds a third.
  app.post(
    "/api/upload",
    { bodyLimit: MAX_UPLOAD_BYTES * 1.5, onRequest: async (request) => void loginOf(request) },
    async (request) => ({ result: await callProcedure(loginOf(request), "upload", request.body) }),
  );
  app.post<{ Params: { name: string } }>("/api/:name", async (request) => {
    const login = loginOf(request);
    try {
      return { result: await callProcedure(login, request.params.name, request.body) };
    } finally {
      streams.check(login, new URLSearchParams(String(request.headers["x-console-topics"] ?? "")).keys());
    }
  });
}

/** Any path that is not an asset gets `index.html`, the single-page application. */
function addPages(app: FastifyInstance, assets: Assets): void {
  app.get<{ Params: { "*": string } }>("/*", async ({ params, headers }, reply) => {
    const name = assets.has(params["*"]) ? params["*"] : "index.html";
    const asset = assets.get(name);
    if (asset === undefined) return reply.callNotFound();
    if (name === "terminal.html") reply.header("content-security-policy", TERMINAL_POLICY);
    // The names of scripts, styles and images contain a hash of their content, so they can be cached indefinitely.
    if (!name.endsWith(".html")) reply.header("cache-control", "max-age=31536000, immutable");
    reply.type(asset.type).header("vary", "accept-encoding");
    if (headers["accept-encoding"]?.includes("gzip") !== true) return asset.body;
    return reply.header("content-encoding", "gzip").send(asset.gzipped);
  });
}

function sendError(reply: FastifyReply, thrown: unknown): FastifyReply {
  const { code, message, next, outcome } = classify(thrown);
  return reply.code(STATUS[code] ?? 400).send({ code, message, next, outcome });
}

function classify(thrown: unknown): CotalError {
  if (thrown instanceof CotalError) return thrown;
  if (thrown instanceof z.ZodError)
    return badRequest(`invalid ${thrown.issues[0]?.path.join(".") || "request"}: ${thrown.issues[0]?.message}`);
  return thrown instanceof Error && "statusCode" in thrown
    ? badRequest("the request must be JSON of at most 1 MiB")
    : toCotalError(thrown);
}
