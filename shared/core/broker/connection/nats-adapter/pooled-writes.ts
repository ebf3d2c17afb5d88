/**
 * Makes a nats.js connection take its outgoing bytes from Node's buffer pool. Otherwise nats.js allocates an
 * `ArrayBuffer` for every protocol line and every flush, and a call writes three lines.
 *
 * This replaces methods that nats.js does not document, on one connection only. If they are missing,
 * `openConnection` fails (`internals.ts`). `test/core/facts/pooled-writes.test.ts` fails if an upgrade changes them.
 */
import type { NatsConnection } from "@nats-io/transport-node";

type Protocol = {
  sendCommand?: (line: string | Uint8Array, ...payloads: Uint8Array[]) => void;
  flushPending?: () => void;
  readonly outbound?: { buffers: Uint8Array[]; pack?: () => void };
};

/** Returns whether the connection now uses the pool. Further calls change nothing. */
export function enablePooledWrites(nc: NatsConnection & { readonly protocol?: Protocol }): boolean {
  const { protocol } = nc;
  if (protocol?.sendCommand === undefined || protocol.outbound?.pack === undefined) return false;
  if (Object.hasOwn(protocol, "sendCommand")) return true;
  const { sendCommand, outbound } = protocol;
  protocol.sendCommand = (line, ...payloads) =>
    sendCommand.call(protocol, typeof line === "string" ? Buffer.from(line) : line, ...payloads);
  outbound.pack = () => {
    if (outbound.buffers.length > 1) outbound.buffers = [Buffer.concat(outbound.buffers)];
  };
  return true;
}

/** For each connection that combines writes: its reads that are not on the socket yet. */
const unsent = new WeakMap<NatsConnection, { reads: Map<string, Promise<unknown>>; scheduleFlush: () => void }>();

/**
 * Makes a connection write to its socket once per turn of the event loop. Otherwise nats.js writes after each event,
 * which wastes system calls on a connection that many independent tasks share. Returns whether it could.
 */
export function combineWrites(nc: NatsConnection & { readonly protocol?: Protocol }): boolean {
  const { protocol } = nc;
  if (protocol?.flushPending === undefined) return false;
  const { flushPending } = protocol;
  const reads = new Map<string, Promise<unknown>>();
  let isScheduled = false;
  const flush = (): void => {
    isScheduled = false;
    reads.clear();
    flushPending.call(protocol);
  };
  const scheduleFlush = (): void => {
    if (!isScheduled) setImmediate(flush);
    isScheduled = true;
  };
  protocol.flushPending = scheduleFlush;
  unsent.set(nc, { reads, scheduleFlush });
  return true;
}

/**
 * Calls `read`, unless a read with the same key is waiting for the connection's next write. Every caller still gets a
 * result that the broker produced after its call, but must not modify it.
 */
export function shareUnsentRead<T>(nc: NatsConnection, key: string, read: () => Promise<T>): Promise<T> {
  const { reads, scheduleFlush } = unsent.get(nc) ?? {};
  const result = (reads?.get(key) as Promise<T> | undefined) ?? read();
  reads?.set(key, result);
  // nats.js asks for no flush while it is disconnected.
  scheduleFlush?.();
  return result;
}
