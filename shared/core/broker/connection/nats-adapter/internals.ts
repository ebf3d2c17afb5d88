/**
 * Checks that nats.js has the undocumented members that this folder uses.
 *
 * An application can override the pinned version. Replacing a method that no longer exists throws nothing, so a missing
 * member would otherwise show only as lost messages or a dead connection, perhaps hours later.
 */
import { MsgImpl, MsgHdrsImpl, type NatsConnection, ProtocolHandler } from "@nats-io/transport-node";
import { type CotalError, ErrorCode, notExecuted } from "../../../contract/errors.ts";

/** The version of `@nats-io/nats-core` and `@nats-io/transport-node` whose source this folder was checked against. */
export const CHECKED_NATS_VERSION = "3.5.0";

/** Each path starts at a property of `samplesOf`. */
const INTERNALS = [
  "nc.options.inboxPrefix",
  "nc.protocol._doDial",
  "nc.protocol.connected",
  "nc.protocol.dial",
  "nc.protocol.disconnected",
  "nc.protocol.dispatchStatus",
  "nc.protocol.flushPending",
  "nc.protocol.heartbeats.interval",
  "nc.protocol.infoReceived",
  "nc.protocol.lastError",
  "nc.protocol.options.maxReconnectAttempts",
  "nc.protocol.outbound.buffers",
  "nc.protocol.outbound.drain",
  "nc.protocol.outbound.pack",
  "nc.protocol.outbound.size",
  "nc.protocol.parser.dispatcher",
  "nc.protocol.parser.parse",
  "nc.protocol.pongs",
  "nc.protocol.push",
  "nc.protocol.resetOutbound",
  "nc.protocol.sendCommand",
  "nc.protocol.server.lastConnect",
  "nc.protocol.server.resolves",
  "nc.protocol.subscriptions.all",
  "nc.protocol.transport.close",
  "nc.protocol.transport.closeError",
  "nc.protocol.transport.closed",
  "nc.protocol.transport.closedNotification",
  "nc.protocol.transport.connect",
  "nc.protocol.transport.discard",
  "nc.protocol.transport.disconnect",
  "nc.protocol.transport.isClosed",
  "nc.protocol.transport.send",
  "nc.protocol.transport.signal",
  "nc.protocol.transport.socket",
  "nc.protocol.transport.stale",
  "nc.protocol.transportFactory.factory",
  "headers.encode",
  "headers.headers",
  "message._rdata",
  "message.size",
  "ProtocolHandler.toError",
];

/** Returns an error if a new connection lacks any of the members. */
export function checkInternals(nc: NatsConnection): CotalError | undefined {
  const samples = samplesOf(nc);
  const missing = INTERNALS.filter((path) => !hasMember(samples, path.split(".")));
  return missing.length === 0 ? undefined : missingInternals(missing);
}

export const missingInternals = (names: readonly string[]): CotalError =>
  notExecuted(
    ErrorCode.FailedPrecondition,
    `the installed nats.js lacks internals that Cotal uses: ${names.join(", ")}`,
    `install version ${CHECKED_NATS_VERSION} of @nats-io/nats-core and @nats-io/transport-node, without overrides`,
  );

function samplesOf(nc: NatsConnection): object {
  const empty = new Uint8Array();
  const message = new MsgImpl({ subject: empty, sid: 0, hdr: -1, size: 0 }, empty, nc);
  return { nc, message, headers: new MsgHdrsImpl(), ProtocolHandler };
}

/** A member may be undefined, such as the `closeError` of an open socket. */
function hasMember(owner: unknown, [name, ...rest]: readonly string[]): boolean {
  if (name === undefined) return true;
  const members = Object(owner) as Readonly<Record<string, unknown>>;
  return name in members && hasMember(members[name], rest);
}
