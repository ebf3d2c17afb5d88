/**
 * Session events and statistics.
 *
 * Invariants
 * 1. Lost, rejected and delayed messages are always reported through events and counters.
 * 2. Events contain no payloads or secrets. A `rejected` event names no sender, because the sender in the subject may
 *    be forged: a third party can make the broker publish a stored message on any subject, by fetching it with that
 *    subject as the reply-to. Such a message is rejected as `stored-copy`.
 * 3. Events are limited under load: drops are aggregated and rejections are rate-limited. Counters stay exact.
 * 4. Exceptions from a listener are ignored. A slow event iterator loses its oldest events.
 */
import type { TakeCause } from "./takes/take-causes.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import type { RejectReason } from "../contract/message.ts";

/** The paths on which deliveries reach a session. `durable` carries the stored copies of posts. */
export const Rail = {
  Chat: "chat",
  Dm: "dm",
  Role: "role",
  Durable: "durable",
  History: "history",
  Presence: "presence",
} as const;
export type Rail = (typeof Rail)[keyof typeof Rail];

/** A change in connection state or a delivery problem. See `onEvent` and `session.events`. */
export type SessionEvent =
  | { readonly type: "up"; readonly server: string }
  /** The connection dropped. `expired` means that its credential was not renewed in time. It reconnects by itself. */
  | { readonly type: "down"; readonly server: string; readonly expired?: true }
  | { readonly type: "retrying"; readonly failures: number; readonly waitMs: number; readonly error?: CotalError }
  /** The session is still connected, but renewing its bearer token failed. It retries after `waitMs`. */
  | { readonly type: "unrenewed"; readonly error: CotalError; readonly waitMs: number }
  /** The broker rejected a subscription, publish or login. */
  | { readonly type: "refused"; readonly error: CotalError; readonly channel?: string }
  /** An invalid message was discarded. Where possible, its redelivery is prevented. */
  | {
      readonly type: "rejected";
      readonly rail: Rail;
      readonly reason: RejectReason | "presence";
      readonly detail: string;
    }
  /** The application read too slowly, so the oldest live channel messages were dropped (§4). */
  | { readonly type: "dropped"; readonly rail: "chat"; readonly count: number }
  /** The inbox's consumer is not responding. Messages may be waiting in it (§8). */
  | { readonly type: "durable-missing"; readonly rail: Rail; readonly durable: string }
  | { readonly type: "durable-back"; readonly rail: Rail; readonly durable: string }
  /** A message was not acknowledged within the ack wait, so it may be delivered again. */
  | { readonly type: "lapsed"; readonly rail: Rail; readonly id: string }
  /** Delivery is weaker than requested. `message` explains how (§7, §8.1). */
  | { readonly type: "shortfall"; readonly subject: string; readonly message: string }
  /** The session cannot take requests for its role. Emitted again only if the cause changes. */
  | {
      readonly type: "takes-nothing";
      readonly role: string;
      readonly cause: TakeCause;
      readonly message: string;
      readonly next: string;
    }
  | { readonly type: "takes-again"; readonly role: string }
  /** A channel that was joined live-only now also stores messages while this actor is offline (§7). */
  | { readonly type: "joined-durable"; readonly channel: string }
  | { readonly type: "replay-failed"; readonly channel: string; readonly error: CotalError }
  /** A handler threw while processing the message `id`, which was not acknowledged. */
  | { readonly type: "handler-failed"; readonly id: string; readonly error: CotalError }
  /** A presence update could not be stored. Only the first of consecutive failures is reported. */
  | { readonly type: "presence-unwritten"; readonly error: CotalError }
  | { readonly type: "closed"; readonly error?: CotalError };

/** Message counters since the session was opened. */
export type SessionStats = {
  readonly published: number;
  readonly publishFailed: number;
  readonly received: Readonly<Record<"chat" | "dm" | "role", number>>;
  readonly duplicates: number;
  /** Live channel messages dropped because the application read too slowly. */
  readonly dropped: number;
  /** Invalid messages discarded, by reason (§5). */
  readonly rejected: Readonly<Record<string, number>>;
  /** Items received and not yet handled. */
  readonly held: number;
  readonly acked: number;
  readonly redelivered: number;
  /** JetStream pull requests that got no response while the connection was up. */
  readonly pullsLost: number;
};

type Counter = "published" | "publishFailed" | "duplicates" | "acked" | "redelivered" | "pullsLost";

export type Events = {
  readonly emit: (event: SessionEvent) => void;
  readonly count: (counter: Counter, by?: number) => void;
  readonly received: (rail: "chat" | "dm" | "role") => void;
  readonly rejected: (rail: Rail, reason: RejectReason | "presence", detail: string) => void;
  readonly dropped: () => void;
  readonly stats: (held: number) => SessionStats;
  readonly iterate: () => AsyncIterableIterator<SessionEvent>;
  readonly close: () => void;
};

const MAX_BUFFERED_EVENTS = 1000;
const MAX_REJECTION_EVENTS_PER_SECOND = 50;
const DROP_REPORT_MS = 500;

export function createEvents(onEvent: ((event: SessionEvent) => void) | undefined): Events {
  const counters: Record<Counter | "dropped", number> = {
    published: 0,
    publishFailed: 0,
    duplicates: 0,
    dropped: 0,
    acked: 0,
    redelivered: 0,
    pullsLost: 0,
  };
  const received = { chat: 0, dm: 0, role: 0 };
  const rejected = new Map<string, number>();
  const readers = new Set<(event: SessionEvent | undefined) => void>();
  const emit = (event: SessionEvent): void => {
    try {
      onEvent?.(event);
    } catch {
      // A failing listener must not break the session.
    }
    for (const reader of readers) reader(event);
  };
  let rejectionsThisSecond = 0;
  let second = 0;
  let dropped = 0;
  let dropTimer: NodeJS.Timeout | undefined;
  const reportDrops = (): void => {
    clearTimeout(dropTimer);
    dropTimer = undefined;
    if (dropped > 0) emit({ type: "dropped", rail: Rail.Chat, count: dropped });
    dropped = 0;
  };
  return {
    emit,
    dropped: () => {
      counters.dropped += 1;
      dropped += 1;
      dropTimer ??= setTimeout(reportDrops, DROP_REPORT_MS);
    },
    count: (counter, by = 1) => {
      counters[counter] += by;
    },
    received: (rail) => {
      received[rail] += 1;
    },
    rejected: (rail, reason, detail) => {
      rejected.set(reason, (rejected.get(reason) ?? 0) + 1);
      const now = Math.floor(performance.now() / 1000);
      if (now !== second) rejectionsThisSecond = 0;
      second = now;
      rejectionsThisSecond += 1;
      if (rejectionsThisSecond <= MAX_REJECTION_EVENTS_PER_SECOND) emit({ type: "rejected", rail, reason, detail });
    },
    stats: (held) => ({
      ...counters,
      received: { ...received },
      rejected: Object.fromEntries(rejected),
      held,
    }),
    iterate: () => iterate(readers),
    close: () => {
      reportDrops();
      for (const reader of readers) reader(undefined);
    },
  };
}

function iterate(readers: Set<(event: SessionEvent | undefined) => void>): AsyncIterableIterator<SessionEvent> {
  const buffer: SessionEvent[] = [];
  let ended = false;
  let wake: (() => void) | undefined;
  const reader = (event: SessionEvent | undefined): void => {
    if (event === undefined) ended = true;
    else buffer.push(event);
    if (buffer.length > MAX_BUFFERED_EVENTS) buffer.shift();
    wake?.();
  };
  readers.add(reader);
  const next = async (): Promise<IteratorResult<SessionEvent>> => {
    for (;;) {
      const event = buffer.shift();
      if (event !== undefined) return { done: false, value: event };
      if (ended) return { done: true, value: undefined };
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  };
  return {
    next,
    return: () => {
      ended = true;
      readers.delete(reader);
      return Promise.resolve({ done: true, value: undefined });
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
