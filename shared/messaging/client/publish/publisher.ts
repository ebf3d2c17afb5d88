/**
 * Publishes messages and waits for their JetStream PubAcks (§8), using one wildcard reply subscription.
 *
 * Invariants
 * 1. Each message has a random reply token. Channel subscribers see reply subjects, so with predictable tokens they
 *    could forge the next message's ack.
 * 2. A successful ack must be JSON with the expected stream and a sequence.
 * 3. A denied publish fails immediately with `permission-denied`. A timeout is `unavailable`, with the outcome
 *    `unknown` if the message was sent and `not-executed` if it was not.
 * 4. After a reconnect, unacknowledged messages are resent with the same id, so the stream stores one copy. The result
 *    has `duplicate` set if the first attempt had arrived.
 * 5. A publish beyond the pending limits is rejected, not queued.
 * 6. A cluster drops a message while its stream changes leader, as it does when a server restarts. Any broker can drop a
 *    message or its ack while it applies a changed account. So a message without an answer is resent until its timeout.
 */
import { type Msg, type MsgHdrs, type NatsConnection, headers } from "@nats-io/transport-node";
import { TransientMap } from "../../../core/async/transient-map.ts";
import { ApiCode, apiNumber, fromApi } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../../core/contract/errors.ts";
import { Header } from "../../../core/contract/headers.ts";
import { type RandomBytes, generateNonce } from "../../../core/contract/principals.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { DeliveryKind, parseSubject } from "../../../core/contract/subjects.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";
import { BrokerStatus, statusOf } from "../../../core/broker/headers.ts";
import { grantAdvice } from "../../../core/contract/grant-advice.ts";

/** The broker's confirmation that a message was stored. */
export type Receipt = { readonly stream: string; readonly seq: number; readonly duplicate: boolean };

export type PublisherOptions = {
  readonly nc: NatsConnection;
  readonly inboxPrefix: string;
  readonly denials: DenialWatch;
  readonly random: RandomBytes;
  readonly isUp: () => boolean;
  /** The smaller of the current server's and the space's payload limits. */
  readonly maxPayload: () => number;
  readonly timeoutMs: number;
  readonly maxPending: number;
  readonly maxPendingBytes: number;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type Publication = {
  readonly subject: string;
  readonly stream: string;
  readonly payload: string;
  /** Sent as `Nats-Msg-Id`. Omitted for presence records. */
  readonly msgId?: string;
};

export type Publisher = {
  readonly publish: (publication: Publication) => Promise<Receipt>;
  /** Resends unacknowledged messages. Call after a reconnect. */
  readonly resend: () => void;
  readonly pending: () => number;
  /** Waits until nothing is pending or the timeout passes. */
  readonly settled: (timeoutMs: number) => Promise<void>;
  /** Rejects pending publishes and unsubscribes. */
  readonly close: () => void;
};

type Pending = {
  readonly token: string;
  readonly publication: Publication;
  readonly bytes: Uint8Array;
  readonly headers: MsgHdrs | undefined;
  readonly deadline: number;
  /** When it was last sent, in monotonic milliseconds. */
  sentAt: number | undefined;
  /** The attempts that may have been stored. */
  unanswered: number;
  readonly resolve: (receipt: Receipt) => void;
  readonly reject: (error: CotalError) => void;
};

const EXPIRY_CHECK_MS = 100;
/** A single broker rarely drops anything, so a missing answer more likely means that it is slow. */
const REPEAT_MS = { cluster: 1500, single: 3000 };
/** With more messages waiting, the broker may be overloaded, and repeating them would make that worse. */
const MAX_REPEATED = 64;
/** Header size apart from the id: `NATS/1.0`, the header name and line endings. */
const HEADER_OVERHEAD = 64;

export function createPublisher(options: PublisherOptions): Publisher {
  const { nc, denials, now } = options;
  const replyPrefix = `${options.inboxPrefix}.pub.`;
  const pending = new TransientMap<string, Pending>();
  const bySubject = new TransientMap<string, { readonly unwatch: () => void; readonly waiting: Set<Pending> }>();
  const idleWaiters = new Set<() => void>();
  let pendingBytes = 0;
  let expiryTimer: NodeJS.Timeout | undefined;
  let closed = false;

  const subscription = nc.subscribe(`${replyPrefix}*`, {
    callback: (error, message) => {
      if (error === null) onReply(message);
    },
  });

  const forget = (entry: Pending): boolean => {
    if (!pending.delete(entry.token)) return false;
    pendingBytes -= entry.bytes.length;
    const group = bySubject.get(entry.publication.subject);
    group?.waiting.delete(entry);
    if (group?.waiting.size === 0) {
      group.unwatch();
      bySubject.delete(entry.publication.subject);
    }
    if (pending.size === 0) {
      for (const wake of idleWaiters) wake();
      idleWaiters.clear();
    }
    return true;
  };
  const fail = (entry: Pending, error: CotalError): void => {
    if (forget(entry)) entry.reject(error);
  };

  const mayRepeat = ({ publication }: Pending): boolean =>
    publication.msgId !== undefined && pending.size <= MAX_REPEATED;

  const onNoResponders = (entry: Pending): void => {
    entry.unanswered -= 1;
    if (!mayRepeat(entry) && entry.unanswered === 0) fail(entry, noStreamError(entry.publication));
  };

  const giveUp = (entry: Pending, whyNotSent: string): void => {
    if (entry.sentAt === undefined) return fail(entry, notSentError(whyNotSent));
    fail(entry, entry.unanswered > 0 ? ackTimeoutError(options.timeoutMs) : noStreamError(entry.publication));
  };

  const onReply = (message: Msg): void => {
    const entry = pending.get(message.subject.slice(replyPrefix.length));
    if (entry === undefined) return;
    if (statusOf(message) === BrokerStatus.NoResponders) return onNoResponders(entry);
    const result = readReceipt(message, entry.publication);
    // Ignore anything that is not a valid ack. The timeout still applies.
    if (result === undefined) return;
    if (apiNumber(result) === ApiCode.DuplicateInProgress) return;
    if (result instanceof CotalError) return fail(entry, result);
    if (forget(entry)) entry.resolve(result);
  };

  /** A denial names only the subject, but denials arrive in publish order, so fail the oldest publish on it. */
  const onDenied = (subject: string): void => {
    const first = bySubject.get(subject)?.waiting.values().next().value;
    if (first !== undefined) fail(first, permissionError(first.publication));
  };

  const watch = (entry: Pending): void => {
    const { subject } = entry.publication;
    const group = bySubject.get(subject) ?? {
      waiting: new Set<Pending>(),
      unwatch: denials.watch("publish", subject, () => onDenied(subject)),
    };
    group.waiting.add(entry);
    bySubject.set(subject, group);
  };

  const transmit = (entry: Pending): void => {
    try {
      nc.publish(entry.publication.subject, entry.bytes, {
        reply: replyPrefix + entry.token,
        ...(entry.headers === undefined ? {} : { headers: entry.headers }),
      });
      entry.sentAt = now();
      entry.unanswered += 1;
    } catch {
      giveUp(entry, "the connection is closed");
    }
  };

  /** Fails or repeats overdue publishes. The timer is stopped only here, so that consecutive sends share one. */
  const expireOverdue = (): void => {
    if (pending.size === 0) {
      clearInterval(expiryTimer);
      expiryTimer = undefined;
    }
    const time = now();
    // All entries have the same timeout, so the map is in deadline order.
    for (const entry of pending.values()) {
      if (entry.deadline > time) break;
      giveUp(entry, "the broker is unreachable");
    }
    if (pending.size > MAX_REPEATED || !options.isUp()) return;
    const repeatMs = nc.info?.cluster === undefined ? REPEAT_MS.single : REPEAT_MS.cluster;
    for (const entry of pending.values())
      if (mayRepeat(entry) && time - (entry.sentAt ?? time) >= repeatMs) transmit(entry);
  };

  return {
    publish: (publication) => {
      const bytes = Buffer.from(publication.payload);
      const rejection = closed
        ? notSentError("the session is closed")
        : checkLimits(options, publication, bytes, pending.size, pendingBytes);
      if (rejection !== undefined) return Promise.reject(rejection);
      return new Promise((resolve, reject) => {
        const token = generateNonce(options.random);
        const entry: Pending = {
          token,
          publication,
          bytes,
          headers: idHeader(publication.msgId),
          deadline: now() + options.timeoutMs,
          sentAt: undefined,
          unanswered: 0,
          resolve,
          reject,
        };
        pending.set(token, entry);
        pendingBytes += bytes.length;
        watch(entry);
        expiryTimer ??= setInterval(expireOverdue, EXPIRY_CHECK_MS);
        if (options.isUp()) transmit(entry);
      });
    },
    resend: () => {
      for (const entry of pending.values()) transmit(entry);
    },
    pending: () => pending.size,
    settled: (timeoutMs) => waitUntilIdle(pending, idleWaiters, timeoutMs),
    close: () => {
      closed = true;
      clearInterval(expiryTimer);
      subscription.unsubscribe();
      for (const entry of pending.values()) giveUp(entry, "the session was closed");
    },
  };
}

function idHeader(msgId: string | undefined): MsgHdrs | undefined {
  if (msgId === undefined) return undefined;
  const block = headers();
  block.set(Header.MsgId, msgId);
  return block;
}

function checkLimits(
  options: PublisherOptions,
  { msgId = "" }: Publication,
  bytes: Uint8Array,
  count: number,
  total: number,
): CotalError | undefined {
  const limit = options.maxPayload();
  if (bytes.length + HEADER_OVERHEAD + msgId.length > limit) {
    return badRequest(
      `the message is ${bytes.length} bytes, but the limit is ${limit} including headers`,
      "send the content as a file: use --file, or an artifact part from session.files.upload",
    );
  }
  if (count < options.maxPending && total + bytes.length <= options.maxPendingBytes) return undefined;
  return notExecuted(
    ErrorCode.ResourceExhausted,
    `${count} messages are already waiting for the broker's acknowledgement`,
    "await the results of earlier sends before sending more",
  );
}

function readReceipt(message: Msg, expected: Publication): Receipt | CotalError | undefined {
  let value: unknown;
  try {
    value = message.json();
  } catch {
    return undefined;
  }
  if (typeof value !== "object" || value === null) return undefined;
  const { stream, seq, duplicate, error } = value as Record<string, unknown>;
  if (typeof error === "object" && error !== null) return storageError(error as Record<string, unknown>);
  if (stream !== expected.stream || typeof seq !== "number" || !Number.isSafeInteger(seq) || seq < 1) return undefined;
  return { stream: expected.stream, seq, duplicate: duplicate === true };
}

function storageError({ code, err_code, description }: Record<string, unknown>): CotalError {
  return fromApi(
    {
      code: typeof code === "number" ? code : 500,
      ...(typeof err_code === "number" ? { err_code } : {}),
      ...(typeof description === "string" ? { description } : {}),
    },
    "the message was not stored",
  );
}

function waitUntilIdle(
  pending: { readonly size: number },
  idleWaiters: Set<() => void>,
  timeoutMs: number,
): Promise<void> {
  if (pending.size === 0) return Promise.resolve();
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      idleWaiters.delete(done);
      resolve();
    };
    const timer = setTimeout(done, timeoutMs);
    idleWaiters.add(done);
  });
}

function permissionError({ subject }: Publication): CotalError {
  const split = parseSubject(subject);
  return notExecuted(
    ErrorCode.PermissionDenied,
    `this credential may not ${keepStart(describeAction(subject), 200)}`,
    split?.kind === DeliveryKind.Chat
      ? grantAdvice(split, "publish", split.rest)
      : "ask the operator for access (cotal actor grant, or cotal mint in a static space)",
  );
}

/** Describes a publish in the user's terms. */
function describeAction(subject: string): string {
  const split = parseSubject(subject);
  switch (split?.kind) {
    case DeliveryKind.Chat:
      return `post to #${split.rest}`;
    case DeliveryKind.Inst:
      return `send direct messages to ${split.rest}`;
    case DeliveryKind.Svc:
      return `send requests to the role ${split.rest}`;
    default:
      return `publish on ${subject}`;
  }
}

function noStreamError({ stream }: Publication): CotalError {
  return new CotalError(ErrorCode.Unavailable, `the message was not stored: stream ${stream} is not responding`, {
    outcome: Outcome.NotExecuted,
    next: "check that the space is set up (cotal doctor)",
  });
}

function ackTimeoutError(timeoutMs: number): CotalError {
  return new CotalError(ErrorCode.Unavailable, `the broker did not acknowledge the message within ${timeoutMs} ms`, {
    outcome: Outcome.Unknown,
    next: "the message may have been stored; check whether it arrived before sending it again",
  });
}

function notSentError(reason: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `the message was not sent: ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "send it again once the connection is up",
  });
}
