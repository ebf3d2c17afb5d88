/** Small operations on a nats.js connection for which it has no public API. */
import type { Msg, NatsConnection, NatsConnectionImpl, ProtocolHandler, Transport } from "@nats-io/transport-node";

/** What the TCP and WebSocket transports of nats.js have in common, beyond their interface. */
export type SocketTransport = Transport & {
  readonly socket?: { readonly remoteAddress?: string; destroy: () => void };
  /** The transport resolves it when its socket closes, and nats.js then reconnects. */
  closedNotification: { resolve: (error?: Error) => void };
};

export const protocolOf = (nc: NatsConnection): ProtocolHandler => (nc as NatsConnectionImpl).protocol;

export const transportOf = (nc: NatsConnection): SocketTransport => protocolOf(nc).transport as SocketTransport;

export const inboxPrefixOf = (nc: NatsConnection): string | undefined =>
  (nc as Partial<NatsConnectionImpl>).options?.inboxPrefix;

/** Calls `nextDelayMs` each time that nats.js schedules a ping. */
export function setPingDelay(nc: NatsConnection, nextDelayMs: () => number): void {
  Object.defineProperty(protocolOf(nc).heartbeats, "interval", { get: nextDelayMs });
}

/** Sets how often nats.js tries each server after a disconnect. */
export function setReconnectAttempts(nc: NatsConnection, attempts: number): void {
  protocolOf(nc).options.maxReconnectAttempts = attempts;
}

/**
 * Makes nats.js reconnect. Its own way first waits until everything that was written has been sent, which takes a
 * quarter of an hour if the server's machine is dead and the socket's buffer is full.
 */
export function dropSocket(nc: NatsConnection): void {
  transportOf(nc).socket?.destroy();
}

/**
 * nats.js rejects pending flushes before each reconnect attempt, but not when it closes. A subscription's drain waits
 * for a flush, so a service could hang while stopping.
 */
export function rejectPendingFlushes(nc: NatsConnection): void {
  protocolOf(nc).resetOutbound();
}

/** Keeps outgoing bytes in nats.js's buffer while `mayWrite` returns false. Returns a function that tries again. */
export function guardWrites(nc: NatsConnection, mayWrite: () => boolean): () => void {
  const protocol = protocolOf(nc) as unknown as { flushPending: () => void };
  const flush = protocol.flushPending.bind(protocol);
  return (protocol.flushPending = () => {
    if (mayWrite()) flush();
  });
}

/**
 * Delays each reconnect attempt until `untilAllowed` resolves. The reconnect delay of nats.js cannot do that in a
 * cluster, because it applies to each server separately.
 */
export function holdReconnects(nc: NatsConnection, untilAllowed: () => Promise<void>): void {
  const protocol = protocolOf(nc);
  const dial = protocol._doDial.bind(protocol);
  protocol._doDial = async (server) => {
    await untilAllowed();
    // nats.js then sees that the connection is closed, and ends its loop.
    if (nc.isClosed()) throw new Error("the connection is closed");
    server.lastConnect = Date.now();
    return dial(server);
  };
}

/** Writes what nats.js has buffered to the current socket, without waiting for its next flush. */
export function writeBuffered(nc: NatsConnection): void {
  const { outbound, transport } = protocolOf(nc);
  if (outbound.size() > 0) transport.send(outbound.drain());
}

/** A received message's header block and payload, unparsed. */
export const rawBytesOf = ({ _rdata: raw }: Msg & { readonly _rdata?: Uint8Array }): Uint8Array | undefined => raw;
