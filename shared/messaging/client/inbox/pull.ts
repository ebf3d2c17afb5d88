/**
 * Keeps several single-message pulls outstanding on one durable; their target number is the "window". A pull is
 * usually sent together with an ack (`ack-batcher.ts`), and the store account passes only one reply to that.
 *
 * Invariants
 * 1. The loop has its own unguessable subscription. Pulled messages keep their stored subject, so the shared request
 *    inbox of nats.js cannot route them.
 * 2. Outstanding pulls never exceed the reader's free capacity.
 * 3. Pulls are short-lived, and few unless there is a backlog, because each can lose a message when the connection
 *    drops.
 * 4. While the durable yields only duplicates, such as copies of posts already received live, it is read once a second.
 *    The broker writes a changed durable to disk every 100 ms, which with many members took half of its CPU time.
 * 5. Only a response from the durable proves that it is empty (§8). Persistent no-responders replies, or two unanswered
 *    pulls while the broker answers pings, set the state to `missing`, or to `unknown` while a cluster may be electing the
 *    durable's leader (`absence.ts`). Pulling continues, so the state recovers.
 * 6. Each connection uses new reply subjects. A disconnect destroys the import's reply mappings but not the waiting
 *    pulls. Resubscribing to the old subjects would make those pulls look alive, and their messages would be lost until
 *    the ack wait ends.
 * 7. With `isPaced`, a large backlog is read more slowly while the broker is slow (`pacing.ts`).
 * 8. Pulls share a reply subject, which changes regularly. The broker keeps the route of an answered pull until its
 *    subject loses its subscriber, and scans the subjects of all routes whenever any client ends a call. An old subject
 *    is therefore given up as soon as it has no unanswered pull.
 * 9. With `idle`, a reader to which nothing has happened for a while sends one long pull at a time, which gets a message
 *    just as soon. A stop does not wait for it, because a single broker drops a pull whose subject has no subscriber.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Msg, NatsConnection, Subscription } from "@nats-io/transport-node";
import { TransientMap } from "../../../core/async/transient-map.ts";
import { timerDelay } from "../../../core/async/wait.ts";
import type { AbsenceCheck, AbsenceSign } from "./absence.ts";
import { createPacer } from "./pacing.ts";
import { BrokerStatus, statusOf } from "../../../core/broker/headers.ts";

/** Whether a JetStream consumer answers pull requests. `missing` means that it does not. */
export type PullState = "unknown" | "ok" | "missing";

export type PullOptions = {
  readonly nc: NatsConnection;
  /** Sends one pull with this reply subject. */
  readonly pull: (reply: string) => void;
  /** A subject prefix within the connection's inbox. */
  readonly replyPrefix: string;
  readonly expiresMs: number;
  /** The expiry of a long pull, and the function that sends one (invariant 9). */
  readonly idle?: { readonly expiresMs: number; readonly pull: (reply: string) => void } | undefined;
  readonly maxOutstanding: number;
  /** How many more messages the reader can hold. */
  readonly freeCapacity: () => number;
  /** How many messages were waiting behind the last delivery. */
  readonly backlog: () => number;
  /** Whether a large backlog yields to other traffic (invariant 7). */
  readonly isPaced?: boolean;
  readonly absence: AbsenceCheck;
  readonly isUp: () => boolean;
  /** Returns the backlog size if the message was a duplicate, and otherwise `undefined`. */
  readonly onMessage: (message: Msg) => number | undefined;
  readonly onState: (state: PullState, before: PullState) => void;
  readonly onLost: (count: number) => void;
  /** Told whether the durable has answered a pull, or the pull was refused, lost or abandoned at a reconnect. */
  readonly onOutcome?: (outcome: "answered" | "disturbed") => void;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type PullLoop = {
  /** Sends more pulls if capacity allows. */
  readonly kick: () => void;
  readonly reconnected: () => void;
  readonly disconnected: () => void;
  readonly state: () => PullState;
  readonly outstanding: () => number;
  /**
   * Stops pulling and waits until every outstanding pull is answered or expired. Late messages still reach `onMessage`.
   */
  readonly stop: () => Promise<void>;
  /** Clears the timer without waiting for pulls, so that it does not keep the process alive. */
  readonly close: () => void;
};

/** A reply subject, and the numbers of its unanswered pulls. Its first pull followed the pull `after`, at `since`. */
type PullInbox = {
  readonly subject: string;
  readonly subscription: Subscription;
  readonly pulls: number[];
  /** Includes pulls that were counted as lost, which the broker may still hold. */
  unanswered: number;
  readonly after: number;
  readonly since: number;
};

/** A reply subject is used for at most this many pulls, and for this long (invariant 8). */
const INBOX_PULLS = 256;
const INBOX_MS = 10_000;
/** A pull counts as lost if it has no response this long after its expiry. */
const GRACE_MS = 2000;
/** The window grows beyond this only while messages are waiting (invariant 3). */
const STEADY_WINDOW = 4;
const PACED_BACKLOG = 48;
const RETRY_MS = 250;
/** Retries slow down to this, because a lost broker can silence thousands of inboxes at once. */
const MAX_RETRY_MS = 2000;
/** A reader with long pulls has chosen less load over a quick recovery, so it waits at least this share of a pull. */
const RETRY_SHARE = 1 / 8;
/** No-responders replies must persist this long, because a leader change also causes them. */
const MISSING_AFTER_MS = 1500;
const THROTTLE_MS = 1000;
/** One pull is enough for messages that arrive further apart than this. More would only expire. */
const SPARSE_MS = 250;
const IDLE_AFTER_MS = 10_000;
const STOP_MARGIN_MS = 100;
const STOP_POLL_MS = 10;

export function createPullLoop(options: PullOptions): PullLoop {
  const { nc, now } = options;
  /** Response deadlines by pull number, oldest first. */
  const outstanding = new TransientMap<number, number>();
  let pullNumber = 0;
  let window = 1;
  let state: PullState = "unknown";
  let noRespondersSince: number | undefined;
  let unansweredCount = 0;
  let responseCount = 0;
  let isPinging = false;
  let stopping = false;
  let lastMessageAt = Number.NEGATIVE_INFINITY;
  let resumeTimer: NodeJS.Timeout | undefined;
  let resumeAt = 0;
  /** Since when every pull has only expired. */
  let quietSince: number | undefined;
  let longPull: number | undefined;

  const pacer = createPacer(() => nc.flush());
  const isCatchingUp = (): boolean => options.isPaced === true && options.backlog() > PACED_BACKLOG;

  /** Oldest first. New pulls use the last. */
  let inboxes: PullInbox[] = [];

  const currentInbox = (): PullInbox => {
    const last = inboxes.at(-1);
    if (last !== undefined && pullNumber - last.after < INBOX_PULLS && now() - last.since < INBOX_MS) return last;
    // A subject with a lost pull stays until the next change.
    closeInboxes((inbox) =>
      inbox === last ? inbox.unanswered <= 0 : !inbox.pulls.some((pull) => outstanding.has(pull)),
    );
    return openInbox();
  };

  /** Apart from `currentInbox`, because a callback made there would keep `last`, and so every earlier inbox, in memory. */
  const openInbox = (): PullInbox => {
    const subject = `${options.replyPrefix}${pullNumber}`;
    const subscription = nc.subscribe(subject, {
      callback: (error, message) => {
        if (error !== null) return;
        inbox.unanswered -= 1;
        if (inbox.unanswered <= 0 && inbox !== inboxes.at(-1)) closeInboxes((other) => other === inbox);
        receive(message, inbox.pulls);
      },
    });
    const inbox: PullInbox = { subject, subscription, pulls: [], unanswered: 0, after: pullNumber, since: now() };
    inboxes.push(inbox);
    return inbox;
  };

  const closeInboxes = (isUnused: (inbox: PullInbox) => boolean): void => {
    const unused = inboxes.filter(isUnused);
    inboxes = inboxes.filter((inbox) => !unused.includes(inbox));
    for (const { subscription } of unused) subscription.unsubscribe();
  };

  /** Must run before nats.js restores its subscriptions on the next connection (invariant 6). */
  const abandonPulls = (): void => {
    quietSince = undefined;
    closeInboxes(() => true);
    outstanding.clear();
  };

  const setState = (next: PullState): void => {
    if (state === next) return;
    const before = state;
    state = next;
    options.onState(next, before);
  };
  const markResponsive = (): void => {
    noRespondersSince = undefined;
    unansweredCount = 0;
    responseCount += 1;
    options.absence.reset();
    setState("ok");
    options.onOutcome?.("answered");
  };
  const markSilent = (sign: AbsenceSign): void => {
    if (state !== "missing") setState(options.absence.isMissing(sign) ? "missing" : "unknown");
  };
  const resume = (): void => {
    clearTimeout(resumeTimer);
    resumeTimer = undefined;
    sendPulls();
  };
  const pause = (ms: number): void => {
    if (resumeTimer !== undefined && resumeAt >= now() + ms) return;
    clearTimeout(resumeTimer);
    resumeAt = now() + ms;
    resumeTimer = setTimeout(resume, ms).unref();
  };
  const onNoResponders = (): void => {
    noRespondersSince ??= now();
    const backoffMs = Math.max(RETRY_MS, options.expiresMs * RETRY_SHARE, (now() - noRespondersSince) / 4);
    pause(Math.min(MAX_RETRY_MS, backoffMs));
    window = 1;
    if (now() - noRespondersSince >= MISSING_AFTER_MS) markSilent("no-responders");
  };

  /** After a duplicate: fetches the remaining backlog at once, then pauses (invariant 4). */
  const throttle = (backlog: number): void => {
    window = Math.max(1, Math.min(options.maxOutstanding, backlog));
    if (backlog === 0) pause(THROTTLE_MS);
  };
  const growWindow = (): void => {
    const isFrequent = now() - lastMessageAt < SPARSE_MS;
    lastMessageAt = now();
    if ((isFrequent && window < STEADY_WINDOW) || options.backlog() > 0)
      window = Math.min(options.maxOutstanding, window * 2);
  };

  const sendPulls = (): void => {
    if (stopping || !options.isUp() || resumeTimer !== undefined) return;
    if (nc.isClosed() || nc.isDraining()) return;
    const want = Math.min(window, options.freeCapacity());
    while (outstanding.size < want) {
      const inbox = currentInbox();
      pullNumber += 1;
      inbox.pulls.push(pullNumber);
      inbox.unanswered += 1;
      if (isCatchingUp()) pacer.onPull(pullNumber);
      const isIdle = want === 1 && now() - (quietSince ?? Infinity) >= IDLE_AFTER_MS;
      const kind = (isIdle && options.idle) || options;
      if (kind !== options) longPull = pullNumber;
      outstanding.set(pullNumber, now() + kind.expiresMs + GRACE_MS);
      kind.pull(inbox.subject);
    }
  };
  const receive = (message: Msg, pulls: number[]): void => {
    // A response does not say which pull it answers, but the broker serves and expires the oldest first.
    let oldest = pulls.shift();
    while (oldest !== undefined && !outstanding.has(oldest)) oldest = pulls.shift();
    if (oldest !== undefined) outstanding.delete(oldest);
    // Only status messages arrive on the reply subject.
    const code = message.subject.startsWith(options.replyPrefix) ? statusOf(message) : undefined;
    quietSince = code === BrokerStatus.PullExpired ? (quietSince ?? now()) : undefined;
    if (code !== undefined) {
      onStatus(code);
    } else {
      markResponsive();
      const backlog = options.onMessage(message);
      if (backlog === undefined) growWindow();
      else throttle(backlog);
      const pauseMs = oldest === undefined ? 0 : pacer.onAnswer(oldest);
      if (pauseMs > 0 && isCatchingUp()) pause(pauseMs);
    }
    sendPulls();
  };
  const onStatus = (code: number): void => {
    if (code === BrokerStatus.PullExpired) {
      // The pull expired, so the durable exists and is empty.
      markResponsive();
      window = Math.max(1, Math.floor(window / 2));
    } else if (code === BrokerStatus.PullConflict) {
      // The durable was deleted, has a new leader or has too many pulls. The next pull shows which.
      pause(RETRY_MS);
      window = 1;
      options.onOutcome?.("disturbed");
    } else {
      options.onOutcome?.("disturbed");
      onNoResponders();
    }
  };

  const expireLostPulls = (): void => {
    const time = now();
    let lost = 0;
    for (const [pull, deadline] of outstanding) {
      if (deadline > time) break;
      outstanding.delete(pull);
      lost += 1;
    }
    if (lost > 0 && options.isUp()) {
      quietSince = undefined;
      // The broker may be overloaded, and still hold those pulls.
      window = 1;
      options.onLost(lost);
      options.onOutcome?.("disturbed");
      void countUnanswered();
    }
    sendPulls();
    const [nextDeadline = time + GRACE_MS] = outstanding.values();
    timer = setTimeout(expireLostPulls, timerDelay(nextDeadline - time));
  };
  /** Pings the broker after a pull got no response. If the ping succeeds, the fault lies with the durable. */
  const countUnanswered = async (): Promise<void> => {
    if (isPinging) return;
    isPinging = true;
    const before = responseCount;
    try {
      await nc.flush();
      if (responseCount !== before || stopping) return;
      unansweredCount += 1;
      if (unansweredCount >= 2) markSilent("no-answer");
    } catch {
      // Disconnected. Pulls are reissued after the reconnect.
    } finally {
      isPinging = false;
    }
  };
  let timer = setTimeout(expireLostPulls, GRACE_MS);

  return {
    kick: sendPulls,
    disconnected: abandonPulls,
    reconnected: () => {
      abandonPulls();
      unansweredCount = 0;
      noRespondersSince = undefined;
      options.absence.reset();
      options.onOutcome?.("disturbed");
      resume();
    },
    state: () => state,
    outstanding: () => outstanding.size,
    close: () => clearTimeout(timer),
    stop: async () => {
      stopping = true;
      // A pull cannot be cancelled, and for a while after an unsubscribe the broker would still send it a message,
      // which we would lose. So wait until every pull has expired, but not for its 408 status, which may take another
      // second.
      const isLive = ([pull, deadline]: [number, number]): boolean =>
        pull !== longPull && deadline - GRACE_MS + STOP_MARGIN_MS > now();
      while (options.isUp() && [...outstanding].some(isLive)) await sleep(STOP_POLL_MS);
      clearTimeout(timer);
      await Promise.all(inboxes.splice(0).map(({ subscription }) => subscription.drain()));
    },
  };
}
