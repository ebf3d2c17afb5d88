/**
 * Reads one of the session's durable consumers: direct messages, the role queue or stored copies of posts (§8).
 *
 * Invariants
 * 1. An invalid message is terminated with a reason and counted. The application never sees it (§4).
 * 2. A duplicate of a handled message is acknowledged, and a duplicate of an unacknowledged one is merged with it.
 *    Duplicates share kind, sender and a non-empty id (§4).
 * 3. Unacknowledged messages and outstanding pulls together stay within `capacity`.
 */
import type { ConsumerInfo } from "@nats-io/jetstream";
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { apiRequest } from "../../../core/broker/api.ts";
import { headerTextOf } from "../../../core/broker/headers.ts";
import { shortAckSubject } from "../../../core/contract/ack-subject.ts";
import { AckBody, jsApi, nakBody, parseAck } from "../../../core/contract/broker-subjects.ts";
import { digestOf } from "../../../core/contract/canonical.ts";
import { Header } from "../../../core/contract/headers.ts";
import { type Delivery, RejectReason } from "../../contract/message.ts";
import type { DeliveryKind } from "../../../core/contract/subjects.ts";
import type { Backstop } from "./backstop.ts";
import { createAbsenceCheck } from "./absence.ts";
import { createAckBatcher } from "./ack-batcher.ts";
import type { Events } from "../events.ts";
import type { HoldLog } from "./hold-log.ts";
import { type AckSubject, type Hold, type Identity, createHolds } from "./unacknowledged.ts";
import { type InboxItem, makeItem } from "./item.ts";
import { type PullState, createPullLoop } from "./pull.ts";
import type { Seen } from "./seen.ts";
import { createCatchUp } from "./catch-up.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import { messageKey } from "../../contract/handled.ts";
import { readWire } from "../read-wire.ts";
import { createLossDetector } from "./lost-deliveries.ts";
import { createStrandedDeliveries } from "./stranded-deliveries.ts";

/** What a reader receives: direct messages, role requests, or (`durable`) stored copies of channel posts. */
export type DurableRail = "dm" | "role" | "durable";

export type DurableOptions = {
  readonly nc: NatsConnection;
  readonly rail: DurableRail;
  readonly stream: string;
  readonly durable: string;
  /** Prefix for the reply subjects of pulls, ending in a dot. */
  readonly replyPrefix: string;
  /** Deliveries that do not match are terminated. */
  readonly expected: { readonly space: string; readonly kind: DeliveryKind; readonly target?: string };
  readonly capacity: number | (() => number);
  /** Maximum number of pulls in flight. Each asks for one message and expires after `expiresMs`. */
  readonly maxOutstanding: number;
  readonly expiresMs: number;
  /** The expiry of pulls while nothing arrives. */
  readonly idleExpiresMs?: number | undefined;
  readonly ackWaitMs: number;
  /** The keys of handled messages, by which duplicates are recognised. */
  readonly seen: Seen;
  readonly events: Events;
  readonly isUp: () => boolean;
  /** Set for role requests that must be claimed first (§8.1). `epoch` returns the queue's creation time. */
  readonly requiresTake?: { readonly epoch: () => string | undefined };
  /** Passes an item on. `hold` tracks the unacknowledged message until the item's `ack` or `nak` is called. */
  readonly deliver: (item: InboxItem, hold: Hold) => void;
  /** Set only when reading stored copies of posts. It then parses and passes on each message, in place of `deliver`. */
  readonly copies?: Backstop & { readonly call: Call };
  readonly onState: (state: PullState, before: PullState) => void;
  readonly log?: HoldLog | undefined;
  readonly now: () => number;
};

export type DurableReader = {
  readonly disconnected: () => void;
  readonly reconnected: () => void;
  readonly held: () => number;
  readonly capacityChanged: () => void;
  readonly state: () => PullState;
  /** Stops pulling. Messages that still arrive are NAKed. */
  readonly stopPulling: () => Promise<void>;
  readonly nakAll: () => void;
  readonly stop: () => void;
};

export function createDurableReader(options: DurableOptions): DurableReader {
  const { nc, events, seen, rail } = options;
  let stopping = false;
  let backlog = 0;
  const pullSubject = jsApi.next(options.stream, options.durable);
  const pulls = { subject: pullSubject, body: pullBody(options.expiresMs) };
  const { publish, pull, flush } = createAckBatcher(nc, pulls, options.isUp);
  // A cluster loses a pull whenever a leader changes, and only the pull's expiry shows that.
  const idleMs = nc.info?.cluster === undefined ? options.idleExpiresMs : undefined;
  // While disconnected, do not queue a NAK or `+WPI` for a role request: another holder may have it by the reconnect.
  const publishAck = (subject: string, body: string): void => {
    const isFinal = body === AckBody.Ack || body.startsWith(AckBody.Term);
    if (isFinal || rail !== "role" || options.isUp()) publish(subject, body);
  };
  // Other holders pull from a role queue too, so a gap in its consumer sequence does not indicate a loss.
  const losses =
    rail === "role" ? undefined : createLossDetector(options.maxOutstanding, (subject) => publish(subject, nakBody(0)));
  const holds = createHolds({
    publish: publishAck,
    publishNow: (subject, body) => {
      publishAck(subject, body);
      flush();
    },
    ackWaitMs: options.ackWaitMs,
    isUp: options.isUp,
    now: options.now,
    log: options.log,
    onLapsed: (id) => events.emit({ type: "lapsed", rail, id }),
    onSettled: ({ key }, acked) => {
      if (acked) {
        events.count("acked");
        // Remember the message, to recognise later duplicates. For channel posts, `in-flight.ts` does that.
        if (key !== undefined && options.copies === undefined) seen.add(key);
      }
      loop.kick();
    },
  });

  // Only a cluster has inboxes with one replica.
  const stranded =
    rail === "role" || nc.info?.cluster === undefined
      ? undefined
      : createStrandedDeliveries({
          ...options,
          lookUp: async () => {
            const subject = jsApi.consumerInfo(options.stream, options.durable);
            return (await apiRequest(nc, subject, `inspect consumer ${options.durable}`)) as unknown as ConsumerInfo;
          },
          openPulls: (): number => loop.outstanding(),
          ownSequences: holds.sequences,
          nak: (subject) => publish(subject, nakBody(0)),
        });

  // Reads a large backlog of copies in pages from the delivery service. Pulls pause meanwhile.
  const catchUp =
    options.copies &&
    createCatchUp({
      ...options.copies,
      isIdle: (): boolean => holds.size() === 0 && loop.outstanding() === 0,
      onAck: () => events.count("acked"),
      onEnd: (): void => loop.kick(),
      now: options.now,
    });

  /**
   * Handles one pulled message. If it is a duplicate of a handled message, or a copy that `copies` discards, returns
   * the number of messages still waiting, which makes the pull loop slow down. Otherwise returns `undefined`.
   */
  const receive = (message: Msg): number | undefined => {
    const reply = message.reply === undefined ? undefined : shortAckSubject(message.reply);
    const ack = parseAck(reply);
    if (reply === undefined || ack?.stream !== options.stream || ack.consumer !== options.durable) {
      // There is no valid ack subject to terminate it with.
      events.rejected(rail, RejectReason.StoredCopy, "not delivered by this session's durable");
      return undefined;
    }
    backlog = ack.pending;
    losses?.onDelivery(reply, ack);
    stranded?.onDelivery(ack);
    catchUp?.onPulled(ack, holds.size());
    if (ack.deliveryCount > 1) events.count("redelivered");
    const read = options.copies?.read(message) ?? readWire(message);
    if (!read.ok) return terminate(reply, read.reason, read.detail);
    if (!isExpected(read.delivery, options.expected)) {
      return terminate(reply, RejectReason.MalformedSubject, "addressed to another recipient");
    }
    const keys = duplicateKeysOf(
      read.delivery,
      ack.streamSequence,
      rail === "role" ? movesOf(message, read.delivery) : "",
    );
    const { key } = keys;
    const receipt: AckSubject = { subject: reply, info: ack, epoch: options.requiresTake?.epoch() };
    // A duplicate of a message that is not handled yet. Both are acknowledged together.
    if (holds.mergeRedelivery(keys, receipt)) {
      events.count("duplicates");
      return undefined;
    }
    if (key !== undefined && seen.has(key)) {
      events.count("duplicates");
      publish(reply, AckBody.Ack);
      return ack.pending;
    }
    const hold = holds.track(keys, receipt, read.delivery.message.id, {
      requiresTake: options.requiresTake !== undefined,
    });
    // We are stopping, but an earlier pull still fetched this message. Return it to the broker.
    if (stopping) {
      hold.nak(0);
      return undefined;
    }
    if (options.copies !== undefined) {
      return options.copies.receive(read.delivery, hold, message, ack) ? undefined : ack.pending;
    }
    if (rail !== "durable") events.received(rail);
    options.deliver(makeItem(read.delivery, { hold }), hold);
    return undefined;
  };
  const terminate = (reply: string, reason: RejectReason, detail: string): undefined => {
    publish(reply, `${AckBody.Term} ${reason}`);
    events.rejected(rail, reason, detail);
  };

  const loop = createPullLoop({
    nc,
    pull,
    replyPrefix: options.replyPrefix,
    expiresMs: options.expiresMs,
    idle:
      idleMs === undefined
        ? undefined
        : { expiresMs: idleMs, pull: (reply) => nc.publish(pullSubject, pullBody(idleMs), { reply }) },
    maxOutstanding: options.maxOutstanding,
    freeCapacity: () => (catchUp?.isActive() === true ? 0 : currentCapacity(options) - holds.size()),
    isUp: options.isUp,
    absence: createAbsenceCheck(options),
    backlog: () => backlog,
    // New posts arrive live, but a new direct message or role request would wait behind the backlog.
    isPaced: rail === "durable",
    onMessage: receive,
    onState: options.onState,
    onLost: (count) => events.count("pullsLost", count),
    onOutcome: (outcome) => (outcome === "answered" ? stranded?.onResponse() : stranded?.onDisturbance()),
    now: options.now,
  });
  for (const subject of options.log?.takeAbandoned() ?? []) publishAck(subject, nakBody(0));
  loop.kick();

  return {
    disconnected: loop.disconnected,
    reconnected: () => {
      losses?.reconnected();
      holds.repeatRenewals();
      loop.reconnected();
      flush();
    },
    held: holds.size,
    capacityChanged: loop.kick,
    state: loop.state,
    stopPulling: async () => {
      stopping = true;
      stranded?.stop();
      await Promise.all([loop.stop(), catchUp?.stop()]);
    },
    nakAll: () => {
      holds.nakAll();
      flush();
    },
    stop: () => {
      loop.close();
      stranded?.stop();
      void catchUp?.stop();
      holds.stop();
      options.log?.close();
      flush();
    },
  };
}

const pullBody = (expiresMs: number): string => JSON.stringify({ batch: 1, expires: expiresMs * 1_000_000 });

/** Returns the keys by which duplicates are recognised. A message without an id matches only its own redeliveries. */
function duplicateKeysOf(delivery: Delivery, seq: number, moves: string): Identity {
  const key = messageKey(delivery)?.concat(moves);
  const { from, message } = delivery;
  return { key, same: key ?? digestOf(encoder.encode(JSON.stringify([seq, from, message.ts, message.parts]))) };
}

/** A request that has returned to its role's queue is stored as `ID.MOVES`. It is new work, also for a holder that has had it. */
function movesOf(stored: Msg, { message }: Delivery): string {
  const [, id, moves = ""] = MOVED_ID.exec(headerTextOf(stored)) ?? [];
  return id === message.id ? moves : "";
}

const MOVED_ID = new RegExp(`^${Header.MsgId}: (.+)(\\.\\d+)$`, "m");
const encoder = new TextEncoder();

function isExpected({ subject }: Delivery, expected: DurableOptions["expected"]): boolean {
  if (subject.space !== expected.space || subject.kind !== expected.kind) return false;
  return expected.target === undefined || subject.rest === expected.target;
}

const currentCapacity = ({ capacity }: DurableOptions): number =>
  typeof capacity === "number" ? capacity : capacity();
