/**
 * Moves a nats.js connection to a new socket, which logs in with the current credential. The broker cannot replace the
 * credential of an open socket, and a reconnect would lose whatever arrives while it has no subscriptions.
 *
 * Invariants
 * 1. Each subscription exists on at least one of the sockets at all times. A message that both receive is passed on once.
 * 2. Order is kept in both directions: traffic waits while the subscriptions move, and the old socket's comes first.
 * 3. The new socket subscribes only if the broker still answers on the old one after the new login. So a client that
 *    has been disconnected cannot continue unnoticed, and a later search for its connections finds the new socket.
 * 4. After a failure, the connection either continues on the old socket, or reconnects as after any lost socket.
 */
import { Kind, type NatsConnection, type ParserEvent, type SubscriptionImpl } from "@nats-io/transport-node";
import { pause, withTimeout } from "../../../async/wait.ts";
import { ErrorCode, notExecuted } from "../../../contract/errors.ts";
import { type Authenticate, BrokerSocket } from "./broker-socket.ts";
import { protocolOf, transportOf } from "./protocol.ts";

export type HandoverOptions = {
  readonly authenticator: Authenticate;
  /** For the login, and for each later answer on the new socket. */
  readonly timeoutMs: number;
  /** Aborts when the connection closes. */
  readonly closed: AbortSignal;
  /** How long the old socket stays open for replies (`pinSocket`). */
  readonly replyWithinMs?: number | undefined;
};

/**
 * The broker looks up a message's subscribers first, and delivers to them a moment later, so a change of subscriptions
 * needs that moment to take full effect. Behind a load balancer, the change may also have to reach another server.
 */
const SETTLE_MS = { sameServer: 25, otherServer: 250 };

/** Resolves with false if the connection was lost or closed during the login, so that there was nothing to move. */
export async function handOver(nc: NatsConnection, options: HandoverOptions): Promise<boolean> {
  const original = transportOf(nc);
  const next = BrokerSocket.create(nc);
  const cancel = (): void => next.discard();
  options.closed.addEventListener("abort", cancel);
  try {
    const info = await inTime(next.logIn(nc, options.authenticator), options);
    // After an error, a browser's transport never sets `isClosed`.
    const isLost = original.isClosed || transportOf(nc) !== original || !protocolOf(nc).connected;
    if (isLost || nc.isDraining()) return false;
    const settleMs = info.server_id === nc.info?.server_id ? SETTLE_MS.sameServer : SETTLE_MS.otherServer;
    await replaceSocket(nc, next, settleMs, options);
    return true;
  } finally {
    options.closed.removeEventListener("abort", cancel);
    if (transportOf(nc) !== next.transport) next.discard();
  }
}

async function replaceSocket(
  nc: NatsConnection,
  next: BrokerSocket,
  settleMs: number,
  options: HandoverOptions,
): Promise<void> {
  const { closedNotification } = transportOf(nc);
  const lost = transportOf(nc).closed();
  const previous = BrokerSocket.borrow(nc);
  // Later changes to the subscriptions are among the writes that are held back.
  const subscriptions = protocolOf(nc)
    .subscriptions.all()
    .filter(({ draining }) => !draining);
  const onlyOnNext = (): ParserEvent[] => withoutCopies(next.received.splice(0), previous.received, subscriptions);
  let hasUnsubscribed = false;
  try {
    // The old socket may have a long backlog, so only the connection's own pings limit the wait for it.
    await previous.execute([]);
    await inTime(next.execute(subscriptions.map(subscribeLine)), options);
    await pause(settleMs, undefined);
    hasUnsubscribed = true;
    await previous.execute(subscriptions.map(unsubscribeLine));
    await pause(settleMs, undefined);
    await Promise.all([previous.execute([]), inTime(next.execute([]), options)]);
  } catch (error) {
    const messages = onlyOnNext().filter(({ kind }) => kind === Kind.MSG);
    previous.releaseWrites(previous);
    previous.attach(nc, closedNotification);
    if (hasUnsubscribed) previous.destroy();
    deliver(nc, [...previous.received.splice(0), ...messages]);
    throw error;
  }
  const laterEvents = onlyOnNext();
  try {
    // The old socket is still the current one here, which `pinSocket` relies on.
    deliver(nc, previous.received.splice(0));
  } finally {
    previous.releaseWrites(next);
    if (!nc.isClosed()) next.attach(nc, closedNotification);
    void closeAfterReplies(previous, lost, options);
  }
  deliver(nc, laterEvents);
  // Tells listeners that `nc.info` has changed. Over WebSocket, nats.js does not.
  protocolOf(nc).dispatchStatus({ type: "update" });
}

/** Closes early if the connection is `lost`, so that no socket outlasts a disconnect. */
async function closeAfterReplies(
  socket: BrokerSocket,
  lost: Promise<unknown>,
  options: HandoverOptions,
): Promise<void> {
  if (options.replyWithinMs !== undefined) await Promise.race([pause(options.replyWithinMs, options.closed), lost]);
  socket.discard();
}

const subscribeLine = ({ subject, queue, sid }: SubscriptionImpl): string =>
  queue ? `SUB ${subject} ${queue} ${sid}` : `SUB ${subject} ${sid}`;

const unsubscribeLine = ({ sid }: SubscriptionImpl): string => `UNSUB ${sid}`;

function deliver(nc: NatsConnection, events: readonly ParserEvent[]): void {
  for (const event of events) if (!nc.isClosed()) protocolOf(nc).push(event);
}

/**
 * Removes from `events` one copy of each message in `earlier`. NATS messages have no id, so two that are equal in every
 * byte can be taken for one. Posts and calls have their own ids, and for a wake-up signal one is enough.
 */
function withoutCopies(
  events: readonly ParserEvent[],
  earlier: readonly ParserEvent[],
  subscriptions: readonly SubscriptionImpl[],
): ParserEvent[] {
  // The broker gives each message of a queue group to only one socket.
  const onBothSockets = new Set(subscriptions.filter(({ queue }) => !queue).map(({ sid }) => sid));
  const keyOf = ({ msg, data }: ParserEvent): string | undefined => {
    if (msg === undefined || !onBothSockets.has(msg.sid)) return undefined;
    const fields = [msg.subject, msg.reply, data].map((bytes) => Buffer.from(bytes ?? []).toString("latin1"));
    return [msg.sid, ...fields].join(" ");
  };
  const counts = new Map<string | undefined, number>();
  for (const key of earlier.map(keyOf)) if (key !== undefined) counts.set(key, (counts.get(key) ?? 0) + 1);
  return events.filter((event) => {
    const key = keyOf(event);
    const count = counts.get(key) ?? 0;
    if (count > 0) counts.set(key, count - 1);
    return count === 0;
  });
}

function inTime<T>(answer: Promise<T>, { timeoutMs }: HandoverOptions): Promise<T> {
  return withTimeout(answer, timeoutMs, () =>
    notExecuted(ErrorCode.Unavailable, `the broker did not answer within ${timeoutMs} ms`, "run cotal doctor"),
  );
}
