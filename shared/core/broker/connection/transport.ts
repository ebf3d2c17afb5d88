/**
 * Chooses between TCP and WebSocket for a nats.js connection.
 *
 * The `wsconnect` of nats.js is not used. It selects the transport for the whole process, so a TCP connection beside it
 * would reconnect over the wrong one. It also needs Node 22, and accepts no certificate authority. Instead, the TCP
 * transport gets a WebSocket in place of its socket. That replaces methods which nats.js does not document, and
 * `test/core/facts/websocket-transport.test.ts` fails if an upgrade changes them.
 */
import type { Duplex } from "node:stream";
import type { ConnectionOptions, TlsOptions } from "@nats-io/transport-node";
import { NodeTransport } from "@nats-io/transport-node/lib/node_transport.js";
import { tlsOptions } from "./tls.ts";
import { isWebSocketAddress, parseWebSocketAddresses } from "./websocket-address.ts";
import { openWebSocket } from "./websocket.ts";

type Target = { readonly servers: readonly string[]; readonly tls?: TlsOptions };
type Server = { readonly src: string };
type TransportOptions = ConnectionOptions & { readonly openStream?: (server: Server) => Promise<Duplex> };
type Transport = {
  readonly socket: unknown;
  connect: (server: Server, options: TransportOptions) => Promise<void>;
};

/** The WebSocket handshake must time out before nats.js does, whose error would blame the login. */
const HANDSHAKE_SHARE = 0.9;

/** Returns the nats.js options that say where and how to connect. Throws `bad-request` for an invalid address. */
export function transportOptions(target: Target, timeoutMs: number): TransportOptions {
  if (!target.servers.some(isWebSocketAddress)) {
    return { servers: [...target.servers], timeout: timeoutMs, ...tlsOptions(target) };
  }
  const urls = parseWebSocketAddresses(target.servers, target.tls);
  enableOpenStream();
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

let isEnabled = false;

/** Makes nats.js honour the option `openStream`. Connections without that option are not affected. */
function enableOpenStream(): void {
  if (isEnabled) return;
  isEnabled = true;
  const prototype = NodeTransport.prototype as unknown as Transport;
  const { connect } = prototype;
  prototype.connect = function (this: Transport, server, options) {
    if (options.openStream !== undefined) {
      // A listener with its own certificate asks for TLS in its greeting, although the WebSocket already has it.
      Object.assign(this, { dial: options.openStream, startTLS: async () => this.socket });
    }
    return connect.call(this, server, options);
  };
}
