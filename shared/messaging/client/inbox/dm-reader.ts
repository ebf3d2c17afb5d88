/**
 * Reads one actor's direct messages with a token that allows nothing else (§9 `dm-reader`). It is meant for bridges
 * that forward messages to another system.
 *
 * Invariants
 * 1. The ID token is single-use, so the bearer is never renewed. When it expires, reading fails with `expired`.
 * 2. The reader publishes only pulls, acks and NAKs.
 * 3. Pulling stops shortly before the bearer expires, so unacknowledged messages can be returned for the next reader.
 */
import { randomBytes } from "node:crypto";
import type { TlsOptions } from "@nats-io/transport-node";
import { waitSettled } from "../../../core/async/wait.ts";
import { type Connection, type ReconnectPolicy, openConnection } from "../../../core/broker/connection/connect.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { inboxPrefix } from "../../../core/contract/broker-subjects.ts";
import { dmDurable, spaceNames } from "../../../core/contract/names.ts";
import { connId, dotForm, generateNonce, principal } from "../../../core/contract/principals.ts";
import { DeliveryKind, spaceToken } from "../../../core/contract/subjects.ts";
import { View } from "../../../endpoints/contract/wire/views.ts";
import { type DurableReader, createDurableReader } from "./durable.ts";
import { type SessionEvent, createEvents } from "../events.ts";
import { type ExchangeAt, type ExchangedBearer, requestBearer } from "../../../identity/client/exchange.ts";
import { type Inbox, createReaders } from "./inbox.ts";
import type { InboxItem } from "./item.ts";
import { durableMissingError } from "./consumers.ts";
import { Lane, createMailbox } from "./mailbox.ts";
import type { PullState } from "./pull.ts";
import { createSeen } from "./seen.ts";
import { fetchIdToken } from "../../../identity/client/user-identity.ts";
import { DEFAULT_LIMITS, type Limits } from "../limits.ts";

/** Options of `openDmReader`. */
export type DmReaderOptions = {
  readonly servers: readonly string[];
  /** The token exchange's loopback listener. The public one does not accept a DM reader's token. */
  readonly exchange: ExchangeAt;
  /** Returns an ID token for this actor's current lifecycle, with `COTAL_IDP_DM_READER_AUDIENCE` as its `aud` (§10). */
  readonly idToken: () => Promise<string>;
  readonly space: string;
  readonly actor: string;
  readonly reconnect?: ReconnectPolicy;
  readonly tls?: TlsOptions;
  readonly onEvent?: (event: SessionEvent) => void;
  readonly limits?: Partial<Pick<Limits, "held" | "pulls" | "pullExpiresMs" | "ackWaitMs">>;
  readonly signal?: AbortSignal;
};

/** A connection that can only read and acknowledge one actor's direct messages. Create it with `openDmReader`. */
export type DmReader = {
  /** The `owner.actor` that owns the inbox. */
  readonly id: string;
  readonly lifecycleUid: string;
  /** Unix seconds. */
  readonly expiresAt: number;
  /** Iterates over messages. Requesting the next one acknowledges the previous one. */
  readonly inbox: () => Inbox;
  /** Whether the inbox's JetStream consumer responds. While it is `missing`, messages may still be waiting. */
  readonly state: () => PullState;
  /** Resolves with the error that ended the reader, such as `expired`, or with `undefined` after `close`. */
  readonly closed: Promise<CotalError | undefined>;
  /** Returns unhandled messages to the broker and disconnects. */
  readonly close: () => Promise<void>;
};

const STOP_MS = 2800;
const DRAIN_MS = 800;
/** How long before the bearer expires the reader stops; at most a quarter of the bearer's lifetime. */
const MARGIN_MS = 4000;

/**
 * Reads one actor's direct messages with a token that allows nothing else, for example to forward them to another
 * system. The token works once: when the reader ends with `expired`, get a new token and open a new reader.
 *
 * Throws a `CotalError` if the exchange rejects the token or the broker is unreachable.
 * @example
 * const reader = await openDmReader({ servers, exchange, space: "main", actor: "cli", idToken });
 * for await (const item of reader.inbox()) await forward(item);
 */
export async function openDmReader(options: DmReaderOptions): Promise<DmReader> {
  const space = spaceToken(options.space);
  // Validates the actor name. The owner is a placeholder until the exchange responds.
  const { actor } = principal("local", options.actor);
  const idToken = await fetchIdToken(options);
  const requestedAt = performance.now();
  const exchanged = await requestBearer(
    options.exchange,
    { space, actor, idToken, view: View.DmReader },
    options.signal,
  );
  const nonce = generateNonce(randomBytes);
  const current: { pulled?: DurableReader } = {};
  const connection = await openConnection({
    servers: options.servers,
    authenticator: { jwt: () => exchanged.sentinel, token: () => exchanged.bearer },
    inboxPrefix: inboxPrefix(exchanged.lifecycleUid, nonce),
    name: connId(exchanged.lifecycleUid, nonce),
    reconnect: options.reconnect ?? { kind: "endless" },
    onStatus: ({ type }) => {
      if (type === "up") current.pulled?.reconnected();
      else if (type === "down") current.pulled?.disconnected();
    },
    ...(options.tls === undefined ? {} : { tls: options.tls }),
    ...(options.signal === undefined ? {} : { signal: options.signal }),
  });
  const started = startReader(connection, exchanged, { ...options, space }, requestedAt + exchanged.lifeMs);
  current.pulled = started.pulled;
  return started.reader;
}

type StartedReader = { readonly reader: DmReader; readonly pulled: DurableReader };

/** `end` is the bearer's expiry in monotonic milliseconds. */
function startReader(
  connection: Connection,
  exchanged: ExchangedBearer,
  options: DmReaderOptions,
  end: number,
): StartedReader {
  const events = createEvents(options.onEvent);
  const mailbox = createMailbox<InboxItem>({ liveCapacity: 1, onDropped: events.dropped });
  const readers = createReaders(mailbox, events);
  const me = principal(exchanged.owner, exchanged.actor);
  const id = dotForm(me);
  const durable = dmDurable(me, exchanged.lifecycleUid);
  const limits = { ...DEFAULT_LIMITS, ...options.limits };
  const durableReader = createDurableReader({
    nc: connection.nc,
    rail: "dm",
    stream: spaceNames(options.space).dm,
    durable,
    replyPrefix: `${connection.inboxPrefix}.pull.${generateNonce(randomBytes)}.`,
    expected: { space: options.space, kind: DeliveryKind.Inst, target: id },
    capacity: limits.held,
    maxOutstanding: limits.pulls,
    expiresMs: limits.pullExpiresMs,
    ackWaitMs: limits.ackWaitMs,
    seen: createSeen(),
    events,
    isUp: connection.isUp,
    deliver: (item) => mailbox.push(Lane.Durable, item),
    onState: (state, before) => {
      if (state === "missing") mailbox.fail(durableMissingError(durable));
      else if (before === "missing") mailbox.recover();
    },
    now: () => performance.now(),
  });

  let cause: CotalError | undefined;
  let stopping: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    clearTimeout(timer);
    const pulls = durableReader.stopPulling();
    for (const item of mailbox.close()) item.nak(0);
    await waitSettled(pulls, STOP_MS);
    durableReader.nakAll();
    await connection.drain(DRAIN_MS);
  };
  const expire = (): void => {
    cause = expiredError();
    mailbox.fail(cause);
    stopping ??= stop();
  };
  const remainingMs = end - performance.now();
  const timer = setTimeout(expire, Math.max(0, remainingMs - Math.min(MARGIN_MS, remainingMs / 4)));
  const closed = connection.closed.then((error) => {
    clearTimeout(timer);
    durableReader.stop();
    cause ??= error;
    if (cause !== undefined && stopping === undefined) mailbox.fail(cause);
    mailbox.close();
    events.close();
    return cause;
  });
  const close = async (): Promise<void> => {
    await (stopping ??= stop());
    await closed;
  };
  const { lifecycleUid, expiresAt } = exchanged;
  const reader = { id, lifecycleUid, expiresAt, inbox: readers.iterate, state: durableReader.state, closed, close };
  return { reader, pulled: durableReader };
}

function expiredError(): CotalError {
  return new CotalError(ErrorCode.Expired, "the reader's token has expired", {
    outcome: Outcome.NotExecuted,
    next: "open another reader with a fresh token; unacknowledged messages will be redelivered",
  });
}
