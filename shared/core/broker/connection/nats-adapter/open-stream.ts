/**
 * Lets the TCP transport of nats.js use any stream in place of its socket. `test/core/facts/websocket-transport.test.ts`
 * fails if an upgrade changes the methods that this replaces.
 */
import type { Duplex } from "node:stream";
import {
  type ConnectionOptions,
  type NatsConnection,
  type Transport,
  connect,
  getTransportFactory,
} from "@nats-io/transport-node";
import { missingInternals } from "./internals.ts";
import type { SocketTransport } from "./protocol.ts";

export type OpenStream = (server: { readonly src: string }) => Promise<Duplex>;

const REPLACED_METHODS = ["dial", "startTLS"];

/** Like `connect` of nats.js, but this connection gets each of its sockets from `openStream`. */
export function connectOverStreams(options: ConnectionOptions, openStream: OpenStream): Promise<NatsConnection> {
  const connecting = connect(options);
  // Each call of `connect` makes a factory for its own connection, which first uses it after an `await`.
  const transports = getTransportFactory();
  const { factory: createTcpTransport } = transports;
  transports.factory = () => withStream(createTcpTransport?.(), openStream);
  return connecting;
}

function withStream(transport: Transport | undefined, openStream: OpenStream): Transport {
  const missing = REPLACED_METHODS.filter((name) => !(name in Object(transport)));
  if (missing.length > 0) throw missingInternals(missing.map((name) => `NodeTransport.${name}`));
  const tcp = transport as SocketTransport;
  // A listener with its own certificate asks for TLS in its greeting, although the WebSocket already has it.
  return Object.assign(tcp, { dial: openStream, startTLS: async () => tcp.socket });
}
