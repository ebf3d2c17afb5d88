/**
 * Chooses between TCP and WebSocket for a nats.js connection.
 *
 * The `wsconnect` of nats.js is not used. Its transport sends the whole `ArrayBuffer` behind a frame, which here is Node's
 * buffer pool. And it cannot be closed while it waits for a socket, which `websocket.ts` returns only after the broker's
 * greeting, to explain a wrong address. Instead, the TCP transport gets a WebSocket in place of its socket.
 */
import { type ConnectionOptions, type NatsConnection, type TlsOptions, connect } from "@nats-io/transport-node";
import { type OpenStream, connectOverStreams } from "./nats-adapter/open-stream.ts";
import { tlsOptions } from "./tls.ts";
import { isWebSocketAddress, parseWebSocketAddresses } from "./websocket-address.ts";
import { openWebSocket } from "./websocket.ts";

type Target = { readonly servers: readonly string[]; readonly tls?: TlsOptions };
type TransportOptions = ConnectionOptions & { readonly openStream?: OpenStream };

/** The WebSocket handshake must time out before nats.js does, whose error would blame the login. */
const HANDSHAKE_SHARE = 0.9;

/** Returns the nats.js options that say where and how to connect. Throws `bad-request` for an invalid address. */
export function transportOptions(target: Target, timeoutMs: number): TransportOptions {
  if (!target.servers.some(isWebSocketAddress)) {
    return { servers: [...target.servers], timeout: timeoutMs, ...tlsOptions(target) };
  }
  const urls = parseWebSocketAddresses(target.servers, target.tls);
  return {
    servers: [...urls.keys()],
    timeout: timeoutMs,
    // A proxy needs the host's name, and the addresses that brokers advertise are behind the proxy.
    resolve: false,
    ignoreClusterUpdates: true,
    openStream: async ({ src }) => {
      const url = urls.get(src) ?? new URL(src);
      const stream = await openWebSocket(url, target.tls, Math.round(timeoutMs * HANDSHAKE_SHARE));
      return Object.assign(stream, { encrypted: url.protocol === "wss:" });
    },
  };
}

/** Connects with nats.js. The options must include those from `transportOptions`. */
export const connectTransport = ({ openStream, ...options }: TransportOptions): Promise<NatsConnection> =>
  openStream === undefined ? connect(options) : connectOverStreams(options, openStream);
