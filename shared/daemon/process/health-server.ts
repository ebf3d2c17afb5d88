/**
 * Serves `/livez`, `/readyz` and `/metrics`.
 *
 * `/livez` always succeeds, because a failing check or an unreachable broker is no reason to kill a process that can
 * recover. `/readyz` succeeds when every health check passes.
 *
 * Invariants
 * 1. Only GET and HEAD on exactly these paths are served, without a query string.
 * 2. Header size, request time and connection count are limited.
 */
import { type IncomingMessage, type Server, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import type { CheckReport, Health } from "./health.ts";
import type { Log } from "./log.ts";
import type { Metrics } from "./metrics.ts";

export type HealthServerOptions = {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly health: Health;
  readonly metrics: Metrics;
  readonly log: Pick<Log, "error">;
};

export type HealthServer = {
  readonly port: number;
  /** Stops listening and closes open connections. */
  readonly close: () => Promise<void>;
};

type Reply = { readonly status: number; readonly type: string; readonly body: string; readonly allow?: string };
type Route = () => Promise<Reply> | Reply;

const JSON_TYPE = "application/json; charset=utf-8";
const MAX_CONNECTIONS = 64;
const TIMEOUT_MS = 5000;

/** Throws `failed-precondition` if the address is unavailable. */
export async function startHealthServer(options: HealthServerOptions): Promise<HealthServer> {
  const { health, metrics, log } = options;
  const routes = new Map<string, Route>([
    ["/livez", () => report(200, "ok", [{ name: "process", ok: true, detail: "the process is running", next: "" }])],
    [
      "/readyz",
      () => {
        const { status, checks } = health.report();
        return report(status === "ok" ? 200 : 503, status, checks);
      },
    ],
    ["/metrics", async () => ({ status: 200, type: metrics.contentType, body: await metrics.text() })],
  ]);

  const server = createServer(
    { maxHeaderSize: 8192, headersTimeout: TIMEOUT_MS, requestTimeout: TIMEOUT_MS, keepAlive: false },
    (request, response) => {
      dispatch(routes, request).then(
        (reply) => send(request, response, reply),
        (cause: unknown) => {
          log.error("Health request failed", { path: request.url, err: cause });
          send(
            request,
            response,
            errorReply(500, "internal", "could not build the response", "read the log of this process"),
          );
        },
      );
    },
  );
  server.maxConnections = MAX_CONNECTIONS;
  await listen(server, options);
  server.on("error", (err) => log.error("Health server failed", { err }));
  return { port: (server.address() as AddressInfo).port, close: () => close(server) };
}

async function dispatch(routes: ReadonlyMap<string, Route>, request: IncomingMessage): Promise<Reply> {
  const route = routes.get(request.url ?? "");
  if (route === undefined) {
    return errorReply(404, "no-route", "unknown path", `use one of ${[...routes.keys()].join(", ")}`);
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    return { ...errorReply(405, "no-method", "this path is read-only", "use GET"), allow: "GET, HEAD" };
  }
  return route();
}

function report(status: number, text: string, checks: readonly CheckReport[]): Reply {
  return { status, type: JSON_TYPE, body: `${JSON.stringify({ status: text, checks })}\n` };
}

function errorReply(status: number, name: string, detail: string, next: string): Reply {
  return report(status, "refused", [{ name, ok: false, detail, next }]);
}

function send(request: IncomingMessage, response: ServerResponse, { status, type, body, allow }: Reply): void {
  response.writeHead(status, {
    "content-type": type,
    "content-length": Buffer.byteLength(body),
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    // One request per connection, so that idle connections cannot use up the limit.
    connection: "close",
    ...(allow === undefined ? {} : { allow }),
  });
  response.end(request.method === "HEAD" ? undefined : body);
}

function listen(server: Server, { host, port }: { readonly host: string; readonly port: number }): Promise<void> {
  return new Promise((resolve, reject) => {
    const onError = (error: NodeJS.ErrnoException): void => {
      reject(
        new CotalError(
          ErrorCode.FailedPrecondition,
          `the health server cannot listen on ${host}:${port} (${error.code ?? error.message})`,
          {
            next: "set COTAL_HEALTH_HOST and COTAL_HEALTH_PORT to a free address, or use port 0",
            cause: error,
          },
        ),
      );
    };
    server.once("error", onError);
    server.listen({ host, port }, () => {
      server.off("error", onError);
      resolve();
    });
  });
}

function close(server: Server): Promise<void> {
  return new Promise((resolve, reject) => {
    server.close((error) => (error === undefined ? resolve() : reject(error)));
    server.closeAllConnections();
  });
}
