/**
 * Tracks messages that a durable has delivered and the application has not yet handled (§8), and stops the broker from
 * redelivering them meanwhile. Each has a `Hold`, through which it is settled: acknowledged, NAKed or forgotten.
 *
 * Invariants
 * 1. A message is acknowledged only after it was handled. Otherwise it is NAKed.
 * 2. A timer renews each message's ack wait with an in-progress ack (`+WPI`). If the wait runs out anyway, as in an
 *    outage, the message has "lapsed": the broker may have redelivered it, so renewal stops.
 * 3. A redelivery shares the original's `Hold`. It is matched by id or content, not by sequence alone, because a
 *    recreated stream reuses sequences.
 * 4. The timer skips a role request until this session has claimed it (§8.1). If its ack wait expires first, it is
 *    forgotten and the broker redelivers it.
 */
import { TransientMap } from "../../../core/async/transient-map.ts";
import { ackTimeMs } from "../../../core/contract/ack-subject.ts";
import { AckBody, type AckInfo, nakBody } from "../../../core/contract/broker-subjects.ts";
import type { HoldLog } from "./hold-log.ts";

export type DeliveryCount = { deliveries: number };

/** A handle on one unacknowledged message. Its methods are not bound. */
export type Hold = {
  /** Stream sequence of the first delivery. */
  readonly seq: number;
  /** Registers the inbox item whose `deliveries` field is updated on each redelivery. */
  trackDeliveries(shown: DeliveryCount): void;
  ack(): void;
  nak(delayMs: number): void;
  settled(): boolean;
  /** Returns the stream sequence and delivery count of the latest delivery. */
  latestDelivery(): HeldCopy;
  /** False once the ack wait may have expired. */
  isAlive(): boolean;
  /** Restarts the ack wait immediately. */
  renew(): void;
  /** Starts automatic renewal of a role request. Call it when the claimed request goes to the application. */
  startRenewing(): void;
  /** Stops tracking the message without notifying the broker. */
  forget(): void;
};

/** One delivery of a held message. */
export type HeldCopy = {
  readonly seq: number;
  readonly count: number;
  /** For a role request, the queue's creation time as known when it arrived. It reveals a recreated queue. */
  readonly epoch: string | undefined;
};

export type HoldsOptions = {
  readonly publish: (subject: string, body: string) => void;
  /** Publishes without batching. */
  readonly publishNow: (subject: string, body: string) => void;
  readonly ackWaitMs: number;
  /** Renewal is suspended while the connection is down. */
  readonly isUp: () => boolean;
  /** Monotonic milliseconds. */
  readonly now: () => number;
  readonly onSettled: (identity: Identity, acked: boolean) => void;
  /** Called when a message's ack wait may have expired. */
  readonly onLapsed: (label: string) => void;
  readonly log?: HoldLog | undefined;
};

/** An ack subject and its parsed fields. */
export type AckSubject = { readonly subject: string; readonly info: AckInfo; readonly epoch?: string | undefined };

/** `key` combines kind, sender and message id. Redeliveries match on `same`: the key, or a digest if there is no id. */
export type Identity = { readonly key: string | undefined; readonly same: string };

export type Holds = {
  /** Starts tracking a delivery. `label` is its message id. `requiresTake` marks a role request not yet claimed. */
  readonly track: (
    identity: Identity,
    receipt: AckSubject,
    label: string,
    how?: { readonly requiresTake: boolean },
  ) => Hold;
  /** Merges a redelivery. Returns false if the message is not held. */
  readonly mergeRedelivery: (identity: Identity, receipt: AckSubject) => boolean;
  readonly size: () => number;
  /** The stream sequences of the held messages, and of those that were NAKed with a delay that is not over. */
  readonly sequences: () => Set<number>;
  readonly nakAll: () => void;
  /** Call it after a reconnect, because the last renewals can have been lost with the connection. */
  readonly repeatRenewals: () => void;
  /** Stops renewing. */
  readonly stop: () => void;
};

type HeldMessage = {
  readonly identity: Identity;
  readonly label: string;
  /** Where to send acks: one subject per stream sequence. There are several only if the message was stored twice. */
  readonly replies: Reply[];
  deliveries: number;
  /** The application's inbox item, set by `trackDeliveries`. */
  shown: DeliveryCount | undefined;
  newest: HeldCopy;
  /** True for a role request that has not been claimed yet, and so is not renewed automatically. */
  unshown: boolean;
  renewedAt: number;
  lapsed: boolean;
  settled: boolean;
};

type Reply = { readonly seq: number; subject: string };

type HoldOperations = {
  readonly settle: (held: HeldMessage, body: string, acked: boolean) => void;
  readonly nak: (held: HeldMessage, delayMs: number) => void;
  readonly drop: (held: HeldMessage) => void;
  readonly isAlive: (held: HeldMessage) => boolean;
  readonly renew: (held: HeldMessage) => void;
  readonly addToLog: (held: HeldMessage) => void;
};

function updateDeliveryCount({ shown, deliveries }: HeldMessage): void {
  if (shown !== undefined) shown.deliveries = Math.max(shown.deliveries, deliveries);
}

/** A class, because closures for these methods would allocate a kilobyte per message. */
class MessageHold implements Hold {
  readonly seq: number;
  readonly #copy: HeldMessage;
  readonly #operations: HoldOperations;

  constructor(held: HeldMessage, operations: HoldOperations) {
    this.seq = held.newest.seq;
    this.#copy = held;
    this.#operations = operations;
  }
  trackDeliveries(shown: DeliveryCount): void {
    this.#copy.shown = shown;
    updateDeliveryCount(this.#copy);
  }
  ack(): void {
    this.#operations.settle(this.#copy, AckBody.Ack, true);
  }
  nak(delayMs: number): void {
    this.#operations.nak(this.#copy, delayMs);
  }
  settled(): boolean {
    return this.#copy.settled;
  }
  latestDelivery(): HeldCopy {
    return this.#copy.newest;
  }
  isAlive(): boolean {
    return this.#operations.isAlive(this.#copy);
  }
  renew(): void {
    this.#operations.renew(this.#copy);
  }
  startRenewing(): void {
    this.#copy.unshown = false;
    this.#operations.addToLog(this.#copy);
  }
  forget(): void {
    this.#operations.drop(this.#copy);
  }
}

/** Renewals per ack wait. */
const RENEWALS = 3;
/** The broker's timer starts before ours, so only this fraction of the ack wait is relied on. */
const SAFE_FRACTION = 0.9;
/** A message that crashes its handler must not use up an agent's restarts. So later deliveries wait for the ack wait. */
const MAX_LOGGED_DELIVERIES = 2;

export function createHolds(options: HoldsOptions): Holds {
  const byIdentity = new TransientMap<string, HeldMessage>();
  /** When the delay of each delayed NAK ends, by stream sequence. */
  const delayedUntil = new Map<number, number>();
  const renewEveryMs = options.ackWaitMs / RENEWALS;

  const addToLog = ({ replies, renewedAt, unshown, deliveries, settled }: HeldMessage): void => {
    if (options.log === undefined || settled || deliveries > MAX_LOGGED_DELIVERIES) return;
    const since = Date.now() - (options.now() - renewedAt);
    for (const { seq, subject } of replies) {
      // Only a take shows that a role request has not waited in the socket for so long that another holder has it.
      const start = unshown ? Math.min(since, ackTimeMs(subject)) : since;
      options.log.add(seq, subject, start + options.ackWaitMs * SAFE_FRACTION);
    }
  };
  const settle = (held: HeldMessage, body: string, acked: boolean): void => {
    if (held.settled) return;
    held.settled = true;
    for (const { seq } of held.replies) options.log?.remove(seq, acked);
    byIdentity.delete(held.identity.same);
    for (const { subject } of held.replies) options.publish(subject, body);
    options.onSettled(held.identity, acked);
  };
  const nak = (held: HeldMessage, delayMs: number): void => {
    if (delayMs > 0 && !held.settled)
      for (const { seq } of held.replies) delayedUntil.set(seq, options.now() + delayMs);
    settle(held, nakBody(delayMs), false);
  };
  const forgetEndedDelays = (): void => {
    for (const [seq, until] of delayedUntil) if (until <= options.now()) delayedUntil.delete(seq);
  };
  const drop = (held: HeldMessage): void => {
    if (held.settled) return;
    held.settled = true;
    for (const { seq } of held.replies) options.log?.remove(seq, false);
    byIdentity.delete(held.identity.same);
    options.onSettled(held.identity, false);
  };
  const isAlive = (held: HeldMessage): boolean => options.now() - held.renewedAt < options.ackWaitMs * SAFE_FRACTION;
  /** For an unclaimed role request (invariant 4). Other messages stay tracked, with `lapsed` set (invariant 2). */
  const lapse = (held: HeldMessage): void => {
    drop(held);
    options.onLapsed(held.label);
  };
  const restartAckWait = (held: HeldMessage, publish = options.publish): void => {
    held.renewedAt = options.now();
    for (const { subject } of held.replies) publish(subject, AckBody.Progress);
  };
  const renew = (): void => {
    forgetEndedDelays();
    const time = options.now();
    for (const held of byIdentity.values()) {
      if (held.unshown) {
        if (!isAlive(held)) lapse(held);
        continue;
      }
      if (held.lapsed || time - held.renewedAt < renewEveryMs) continue;
      if (time - held.renewedAt >= options.ackWaitMs) {
        held.lapsed = true;
        options.onLapsed(held.label);
        continue;
      }
      if (!options.isUp()) continue;
      restartAckWait(held);
      addToLog(held);
    }
  };
  const timer = setInterval(renew, renewEveryMs / 2);
  timer.unref();

  const recordDelivery = (held: HeldMessage, { subject, info, epoch }: AckSubject): void => {
    const seq = info.streamSequence;
    held.newest = { seq, count: info.deliveryCount, epoch };
    const known = held.replies.find((reply) => reply.seq === seq);
    if (known === undefined) held.replies.push({ seq, subject });
    else known.subject = subject;
    held.deliveries = Math.max(held.deliveries, info.deliveryCount);
    updateDeliveryCount(held);
    held.renewedAt = options.now();
    held.lapsed = false;
    addToLog(held);
  };

  const operations: HoldOperations = {
    settle,
    nak,
    drop,
    isAlive,
    addToLog,
    renew: (held) => restartAckWait(held, options.publishNow),
  };

  return {
    track: (identity, receipt, label, { requiresTake } = { requiresTake: false }) => {
      const held: HeldMessage = {
        identity,
        label,
        replies: [],
        deliveries: 1,
        shown: undefined,
        newest: { seq: receipt.info.streamSequence, count: receipt.info.deliveryCount, epoch: receipt.epoch },
        unshown: requiresTake,
        renewedAt: 0,
        lapsed: false,
        settled: false,
      };
      recordDelivery(held, receipt);
      byIdentity.set(identity.same, held);
      return new MessageHold(held, operations);
    },
    mergeRedelivery: (identity, receipt) => {
      const held = byIdentity.get(identity.same);
      if (held === undefined) return false;
      recordDelivery(held, receipt);
      return true;
    },
    size: () => byIdentity.size,
    sequences: () => {
      forgetEndedDelays();
      const held = [...byIdentity.values()].flatMap(({ replies }) => replies.map(({ seq }) => seq));
      return new Set([...held, ...delayedUntil.keys()]);
    },
    nakAll: () => {
      for (const held of byIdentity.values()) settle(held, nakBody(0), false);
    },
    repeatRenewals: () => {
      // A broker that has just started may not serve the durable yet, so these do not delay the timer's own.
      for (const held of byIdentity.values()) {
        if (held.unshown || !isAlive(held)) continue;
        for (const { subject } of held.replies) options.publish(subject, AckBody.Progress);
      }
    },
    stop: () => clearInterval(timer),
  };
}
