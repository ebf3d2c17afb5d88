/**
 * Gives a scaled Compose service one host port, since Docker publishes a port for only one container. For each argument
 * `SERVICE:PORT` it listens on PORT, and passes connections to the service's containers in turn. A2A calls are
 * relayed one by one instead, so that they outlast a container. With a certificate, it also takes them over TLS.
 *
 * A running container cannot publish another port, so the first exchange's port also serves `/exchange/PORT/…`, the
 * exchanges of further spaces, and `/status`. That and `/metrics` on port 9464 report what `status.ts` finds.
 */
import { type RequestListener, type ServerResponse, createServer, request as httpRequest } from "node:http";
import type { Server } from "node:net";
import { pipeline } from "node:stream";
import { A2A_PORT } from "../../shared/a2a/contract/server.ts";
import { FIRST_EXCHANGE_PORT, LAST_EXCHANGE_PORT } from "../../shared/identity/keys/exchange-port.ts";
import { plainA2aServer, tlsA2aServer } from "./a2a-listener.ts";
import { relayA2a } from "./a2a-relay.ts";
import { connector, forwardingServer } from "./forward.ts";
import { type Status, metricsText, readStatus, readStatusForDoctor } from "./status.ts";
import { startWatchdogs } from "./watchdog.ts";

const MAX_CONNECTIONS = 4096;
const A2A_TLS_PORT = 7843;
const METRICS_PORT = 9464;

let a2aCertificateEnd: number | undefined;
const withCertificate = (status: Status): Status => ({ ...status, a2aCertificateEnd });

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
      return void respond(
        response,
        "application/json",
        readStatusForDoctor().then(withCertificate).then(JSON.stringify),
      );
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

function listen(server: Server, port: number): void {
  server.maxConnections = MAX_CONNECTIONS;
  server.listen(port);
}

function serveA2a(host: string): void {
  const connectTo = connector(host);
  const relay = relayA2a(() => connectTo(A2A_PORT));
  listen(plainA2aServer(relay), A2A_PORT);
  const { COTAL_A2A_TLS_CERT: cert, COTAL_A2A_TLS_KEY: key = "" } = process.env;
  if (cert)
    listen(
      tlsA2aServer(relay, { cert, key }, (end) => (a2aCertificateEnd = end)),
      A2A_TLS_PORT,
    );
}

const routes = process.argv.slice(2);
for (const route of routes) {
  const [host = "", digits] = route.split(":");
  const port = Number(digits);
  if (port === A2A_PORT) serveA2a(host);
  else listen(port === FIRST_EXCHANGE_PORT ? createServer(routeExchanges(host)) : forwardingServer(host, port), port);
}
// Without routes the process exits at once, which `warm-cache.ts` relies on.
if (routes.length > 0) {
  createServer((_request, response) => {
    void respond(response, "text/plain; version=0.0.4", readStatus().then(withCertificate).then(metricsText));
  }).listen(METRICS_PORT);
  startWatchdogs();
}
process.once("SIGTERM", () => process.exit());
