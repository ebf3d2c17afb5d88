/**
 * An HTTP or HTTPS server with limits on what an unauthenticated client can consume.
 *
 * Invariants
 * 1. The connection count and the handshake, header, request and idle times are all limited. Timeouts are checked every
 *    second, so trickling bytes does not keep a connection open.
 * 2. A connection that does not speak TLS or HTTP is closed without echoing its input.
 * 3. Shutdown destroys every socket, including those still in the handshake, which Node's server does not track.
 */
import { type RequestListener, type Server, createServer } from "node:http";
import { type Server as SecureServer, createServer as createSecureServer } from "node:https";
import type { Socket } from "node:net";
import { type TlsEvent, type TlsFiles, type TlsSource, loadCertificate } from "./tls.ts";

const REQUEST_TIMEOUT_MS = 10_000;
const IDLE_MS = 5_000;
const CHECK_INTERVAL_MS = 1_000;
export const MAX_CONNECTIONS = 512;
const MAX_HEADER_BYTES = 8 * 1024;

const SERVER_LIMITS = {
  maxHeaderSize: MAX_HEADER_BYTES,
  headersTimeout: IDLE_MS,
  requestTimeout: REQUEST_TIMEOUT_MS,
  keepAliveTimeout: IDLE_MS,
  connectionsCheckingInterval: CHECK_INTERVAL_MS,
} as const;

export type HttpServer = {
  readonly server: Server | SecureServer;
  /** Destroys open sockets and stops watching the certificate. */
  readonly forceClose: () => void;
};

/** Throws `failed-precondition` if the certificate is unusable. */
export function httpServer(
  handle: RequestListener,
  tls: TlsFiles | undefined,
  source: TlsSource,
  onTls: (event: TlsEvent) => void,
): HttpServer {
  if (tls === undefined) return withLimits(createServer(SERVER_LIMITS, handle), () => undefined);
  const { pair, watch } = loadCertificate(tls, source, onTls);
  const server = createSecureServer({ ...SERVER_LIMITS, ...pair, handshakeTimeout: REQUEST_TIMEOUT_MS }, handle);
  // Runs before Node's own listener, which would respond in plain text.
  server.prependListener("tlsClientError", (_error, socket) => socket.destroy());
  return withLimits(server, watch(server));
}

function withLimits(server: Server | SecureServer, stopWatching: () => void): HttpServer {
  const sockets = new Set<Socket>();
  server.maxConnections = MAX_CONNECTIONS;
  server.setTimeout(REQUEST_TIMEOUT_MS);
  server.on("connection", (socket: Socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  return {
    server,
    forceClose: () => {
      stopWatching();
      for (const socket of sockets) socket.destroy();
    },
  };
}
