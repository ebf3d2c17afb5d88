/**
 * Gives a scaled Compose service one host port, since Docker publishes a port for only one container. For each argument
 * `SERVICE:PORT` it listens on PORT, and passes connections to the service's containers in turn. A2A calls are
 * relayed one by one instead, so that they outlast a container.
 *
 * A running container cannot publish another port, so the first exchange's port also serves `/exchange/PORT/…`, the
 * exchanges of further spaces, and `/status`. That and `/metrics` on port 9464 report what `status.ts` finds.
 */
import { type RequestListener, type ServerResponse, createServer, request as httpRequest } from "node:http";
import type { Server } from "node:net";
import { pipeline } from "node:stream";
import { A2A_PORT } from "../../shared/a2a/contract/server.ts";
import { FIRST_EXCHANGE_PORT, LAST_EXCHANGE_PORT } from "../../shared/identity/keys/exchange-port.ts";
import { relayA2a } from "./a2a-relay.ts";
import { connector, forwardingServer } from "./forward.ts";
import { metricsText, readStatus, readStatusForDoctor } from "./status.ts";
import { startWatchdogs } from "./watchdog.ts";

const MAX_CONNECTIONS = 4096;
/** The time in which a call must arrive. Its reply may take much longer. */
const A2A_REQUEST_MS = 10_000;
const METRICS_PORT = 9464;

async function respond(response: ServerResponse, type: string, body: Promise<string>): Promise<void> {
  try {
    const text = await body;
    response.writeHead(200, { "content-type": type }).end(text);
  } catch (error) {
    process.stderr.write(`cannot read the status: ${String(error)}\n`);
    response.writeHead(500).end();
  }
}

function routeExchanges(host: string): RequestListener {
  const connectTo = connector(host);
  return (request, response) => {
    const { method, headers, url = "/" } = request;
    if (url === "/status")
      return void respond(response, "application/json", readStatusForDoctor().then(JSON.stringify));
    const [, digits = FIRST_EXCHANGE_PORT, path = url] = /^\/exchange\/(\d{4})(\/.*)$/.exec(url) ?? [];
    const port = Number(digits);
    if (port < FIRST_EXCHANGE_PORT || port > LAST_EXCHANGE_PORT) return void response.writeHead(404).end();
    const upstream = httpRequest({ method, headers, path, createConnection: () => connectTo(port) }, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
    });
    // Clients treat a closed connection as an exchange that is down.
    upstream.on("error", () => response.writableEnded || response.destroy());
    response.on("close", () => upstream.socket?.destroy());
    request.pipe(upstream);
  };
}

function serverFor(host: string, port: number): Server {
  if (port === FIRST_EXCHANGE_PORT) return createServer(routeExchanges(host));
  if (port !== A2A_PORT) return forwardingServer(host, port);
  const connectTo = connector(host);
  return createServer(
    { requestTimeout: A2A_REQUEST_MS, connectionsCheckingInterval: 1000 },
    relayA2a(() => connectTo(port)),
  );
}

const routes = process.argv.slice(2);
for (const route of routes) {
  const [host = "", digits] = route.split(":");
  const port = Number(digits);
  const server = serverFor(host, port);
  server.maxConnections = MAX_CONNECTIONS;
  server.listen(port);
}
// Without routes the process exits at once, which `warm-cache.ts` relies on.
if (routes.length > 0) {
  createServer((_request, response) => {
    void respond(response, "text/plain; version=0.0.4", readStatus().then(metricsText));
  }).listen(METRICS_PORT);
  startWatchdogs();
}
process.once("SIGTERM", () => process.exit());
