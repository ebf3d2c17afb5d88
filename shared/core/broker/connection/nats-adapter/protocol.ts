/** Small operations on a nats.js connection for which it has no public API. */
import type { Msg, NatsConnection, NatsConnectionImpl, ProtocolHandler, Transport } from "@nats-io/transport-node";

/** What the TCP and WebSocket transports of nats.js have in common, beyond their interface. */
export type SocketTransport = Transport & {
  readonly socket?: { readonly remoteAddress?: string };
  /** The transport resolves it when bytes arrive. Its iterator waits for that. */
  signal: Promise<void>;
  /** The transport resolves it when its socket closes, and nats.js then reconnects. */
  closedNotification: { resolve: (error?: Error) => void };
};

export const protocolOf = (nc: NatsConnection): ProtocolHandler => (nc as NatsConnectionImpl).protocol;

export const transportOf = (nc: NatsConnection): SocketTransport => protocolOf(nc).transport as SocketTransport;

export const inboxPrefixOf = (nc: NatsConnection): string | undefined =>
  (nc as Partial<NatsConnectionImpl>).options?.inboxPrefix;

/**
 * Whether `nc.info` is still a greeting that came before the TLS handshake, from which nats.js removes `connect_urls`.
 * The broker repeats them in another INFO, with `connect_info`, just after the login.
 */
export function isAwaitingPeers(nc: NatsConnection): boolean {
  const { info = {} } = nc;
  return transportOf(nc).tlsUpgraded === true && !("connect_urls" in info) && !("connect_info" in info);
}

/** Calls `nextDelayMs` each time that nats.js schedules a ping. */
export function setPingDelay(nc: NatsConnection, nextDelayMs: () => number): void {
  Object.defineProperty(protocolOf(nc).heartbeats, "interval", { get: nextDelayMs });
}

/** Sets how often nats.js tries each server after a disconnect. */
export function setReconnectAttempts(nc: NatsConnection, attempts: number): void {
  protocolOf(nc).options.maxReconnectAttempts = attempts;
}

/** Closes a socket at once, without waiting for unsent bytes or for the broker's answer. */
export function destroyTransport(transport: Transport): void {
  transport.stale = true;
  transport.disconnect();
}

/** Makes nats.js reconnect. Unlike `nc.reconnect`, it also works while the connection drains or logs in. */
export const dropSocket = (nc: NatsConnection): void => destroyTransport(transportOf(nc));

/**
 * Makes `nc` reconnect when `closed` resolves. nats.js does so only while it still has the transport that it opened.
 * This repeats the end of `ProtocolHandler.prepare`.
 */
export async function reconnectWhen(nc: NatsConnection, closed: Promise<unknown>): Promise<void> {
  await closed;
  const protocol = protocolOf(nc);
  // nats.js was waiting first, and has handled it.
  if (!protocol.connected) return;
  protocol.connected = false;
  if (!nc.isClosed()) await protocol.disconnected(protocol.transport.closeError ?? protocol.lastError);
}

/**
 * Emits a `disconnect` event when a reconnect attempt fails after it has sent its login. nats.js emits nothing until the
 * next attempt begins, which is too late to delay or prevent that one.
 */
export function reportFailedLogins(nc: NatsConnection): void {
  const protocol = protocolOf(nc);
  const dial = protocol.dial.bind(protocol);
  protocol.dial = (server) =>
    dial(server).catch((error: unknown) => {
      if (protocol.infoReceived) protocol.dispatchStatus({ type: "disconnect", server: protocol.server.listen });
      throw error;
    });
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
