/**
 * Joins channels and merges their replayed history with live messages (§7).
 *
 * Invariants
 * 1. A channel is joined once the broker accepts the subscription, which needs no daemon. If the broker rejects it
 *    later, the channel is dropped with an event.
 * 2. A join reads the channel's settings and frontier (the stream's last sequence), subscribes, then reads the frontier
 *    again. History is replayed up to the second value while live messages are buffered, so there is no gap. Duplicates
 *    are removed by sender and id.
 * 3. A slow reader loses the oldest live messages. Losses are counted and reported (§4).
 * 4. Posts missed during a disconnect arrive as durable copies, or from history if there is no membership. On a `live`
 *    channel they are lost (§4).
 * 5. The durable membership is requested after subscribing. Until it is stored, the join reports a `shortfall`: a
 *    warning that delivery is weaker than requested.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { backoffDelay } from "../../../core/async/backoff.ts";
import { withTimeout } from "../../../core/async/wait.ts";
import { fromNats } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome, notExecuted, toCotalError } from "../../../core/contract/errors.ts";
import { channelPattern, isConcrete, matches } from "../../../core/contract/channels.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { DeliveryKind, spaceSubjects } from "../../../core/contract/subjects.ts";
import { type Delivery, RejectReason } from "../../contract/message.ts";
import { createDurableJoiner } from "./durable-join.ts";
import { type Events, Rail } from "../events.ts";
import type { InFlightMessages } from "../inbox/in-flight.ts";
import { type HistoryRange, readHistory } from "./history.ts";
import { type InboxItem, makeItem } from "../inbox/item.ts";
import { Lane, type Mailbox } from "../inbox/mailbox.ts";
import { type BufferLimits, type Fifo, createFifo } from "../inbox/fifo.ts";
import { type Memberships, leaveFailedError } from "./memberships.ts";
import type { Mode } from "../../../identity/client/identity.ts";
import {
  type JoinOptions,
  type Joined,
  MISSED_POSTS_MESSAGE,
  NO_REPLAY,
  RETRY_BACKOFF,
  type Replayed,
  type ChannelState,
  type LivePost,
  type Settings,
  warnUnknownClass,
  isRetryableRead,
  applyChannelSettings,
  replayRange,
  describeJoin,
} from "./channel-state.ts";
import type { Reads } from "../reads.ts";
import { messageKey } from "../../contract/handled.ts";
import { readWire } from "../read-wire.ts";

export type ChannelsOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly mode: Mode;
  /** The `owner.actor` whose posts are skipped, normally the session's own. */
  readonly hidden: string | undefined;
  readonly reads: Reads;
  readonly events: Events;
  readonly inFlight: InFlightMessages;
  readonly mailbox: Mailbox<InboxItem>;
  /** `undefined` in an open space. */
  readonly memberships: Memberships | undefined;
  /** For the live messages that a channel buffers during a replay. */
  readonly bufferLimits: BufferLimits;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

export type Channels = {
  readonly join: (channel: string, options?: JoinOptions) => Promise<Joined>;
  readonly leave: (channel: string) => Promise<boolean>;
  readonly joined: () => readonly Omit<Joined, "replayed">[];
  /** Call when the connection drops. */
  readonly down: () => void;
  /** Call on reconnect. Replays the missed posts of durable channels that were joined without a membership. */
  readonly up: () => void;
  readonly stop: () => void;
};

/**
 * A channel's `position` is the stream sequence up to which its posts have reached the inbox. It is updated once per
 * this many live posts. A replay on reconnect starts after `position` and so repeats the posts received since. This
 * number must therefore stay well below the size of the deduplication set.
 */
const CHECKPOINT_EVERY = 2000;
/** Replay pauses at this many unread history items. */
const MAX_UNREAD_HISTORY = 1000;
const FLUSH_MS = 5000;

export function createChannels(options: ChannelsOptions): Channels {
  const { nc, events, inFlight, mailbox, memberships } = options;
  const subjects = spaceSubjects(options.space);
  const states = new Map<string, ChannelState>();
  /** Memberships whose removal is not confirmed yet, so that a failed `leave` can be retried. */
  const pendingLeaves = new Set<string>();
  let disconnectedAt = 0;

  const enqueue = (
    lane: Lane,
    state: ChannelState,
    delivery: Delivery,
    source: { readonly historical: boolean; readonly seq?: number },
    bytes = 0,
  ): boolean => {
    const key = messageKey(delivery);
    if (delivery.from === options.hidden) {
      // A member also gets a stored copy of its own post. Mark the post as handled, so that the copy is skipped too.
      if (key !== undefined && state.isMember) inFlight.skip(key);
      return false;
    }
    // `hold` lets the application acknowledge the post. `track` returns none for a duplicate.
    const hold = key === undefined ? undefined : inFlight.track(key, () => state.isMember);
    if (key !== undefined && hold === undefined) {
      events.count("duplicates");
      return false;
    }
    events.received("chat");
    mailbox.push(lane, makeItem(delivery, hold === undefined ? source : { hold, ...source }), bytes);
    return true;
  };

  const receive = (state: ChannelState, message: Msg): void => {
    const read = readWire(message);
    if (!read.ok) return events.rejected(Rail.Chat, read.reason, read.detail);
    const { subject } = read.delivery;
    if (
      subject.space !== options.space ||
      subject.kind !== DeliveryKind.Chat ||
      !matches(state.channel, subject.rest)
    ) {
      return events.rejected(Rail.Chat, RejectReason.MalformedSubject, "does not match the joined channel");
    }
    const bytes = message.data.length;
    if (state.buffered !== undefined) return buffer(state, state.buffered, { delivery: read.delivery, bytes });
    enqueue(Lane.Live, state, read.delivery, { historical: false }, bytes);
    state.sinceCheckpoint += 1;
    if (state.sinceCheckpoint >= CHECKPOINT_EVERY) void advancePosition(state);
  };
  const buffer = (state: ChannelState, buffered: Fifo<LivePost>, post: LivePost): void => {
    buffered.push(post);
    buffered.trim(options.bufferLimits, () => {
      events.dropped();
      state.sinceCheckpoint = 0;
    });
  };

  /**
   * Live posts carry no sequence, so this reads the frontier instead. Posts before the frontier may still be in
   * transit, so the value is saved as `nextPosition` and becomes `position` only on the next call.
   */
  const advancePosition = async (state: ChannelState): Promise<void> => {
    state.sinceCheckpoint = 0;
    if (state.position === undefined || state.isFrozen) return;
    try {
      const { frontier } = await options.reads.frontier(state.channel);
      state.position = state.nextPosition ?? state.position;
      state.nextPosition = frontier;
    } catch {
      // Keep the older position. The next catch-up reads more and drops the duplicates.
    }
  };

  const onSubscriptionRejected = (state: ChannelState, error: CotalError): void => {
    state.refused = error;
    closeChannel(state);
    // The membership must not outlive a rejected subscription (§7).
    if (state.isMember) void memberships?.leave(state.channel).catch(() => undefined);
    if (states.get(state.channel) !== state) return;
    states.delete(state.channel);
    events.emit({ type: "refused", error, channel: state.channel });
  };

  const subscribe = (channel: string): ChannelState => {
    const state: ChannelState = {
      channel,
      class: "unknown",
      shortfall: undefined,
      isMember: false,
      isFrozen: false,
      frontier: undefined,
      position: undefined,
      caughtUp: false,
      nextPosition: undefined,
      sinceCheckpoint: 0,
      buffered: createFifo(),
      lastReplay: Promise.resolve({ count: 0, complete: true }),
      retries: new Set(),
      refused: undefined,
      isClosed: false,
      subscription: nc.subscribe(subjects.chatRead(channel), {
        callback: (error, message) => {
          if (error === null) receive(state, message);
          else onSubscriptionRejected(state, fromNats(error, `join ${keepStart(channel, 80)}`));
        },
      }),
    };
    return state;
  };

  const flushBuffered = (state: ChannelState): void => {
    const waiting = state.buffered?.all() ?? [];
    state.buffered = undefined;
    if (state.isClosed) return;
    for (const { delivery, bytes } of waiting) enqueue(Lane.Live, state, delivery, { historical: false }, bytes);
  };

  const read = async (state: ChannelState, range: HistoryRange): Promise<number> => {
    let count = 0;
    for await (const stored of readHistory(options.reads, events, options.space, state.channel, range)) {
      if (state.isClosed) break;
      if (enqueue(Lane.History, state, stored.delivery, { historical: true, seq: stored.seq })) count += 1;
      await mailbox.waitForCapacity(Lane.History, MAX_UNREAD_HISTORY);
    }
    return count;
  };

  /**
   * Replays history into the inbox, after any earlier replay, then delivers the buffered live posts. Resolves after the
   * first attempt. If that fails, retries run in the background, and each calls `rangeOf` again.
   */
  const catchUp = (
    state: ChannelState,
    rangeOf: () => Promise<HistoryRange | undefined>,
    retries = 0,
  ): Promise<Replayed> => {
    const attempt = async (): Promise<Replayed> => {
      try {
        const range = await rangeOf();
        const count = range === undefined ? 0 : await read(state, range);
        state.position = range?.upToSeq ?? state.position ?? 0;
        state.caughtUp = true;
        return { count, complete: true };
      } catch (thrown) {
        const error = toCotalError(thrown);
        if (!state.isClosed) events.emit({ type: "replay-failed", channel: state.channel, error });
        if (!state.isClosed && isRetryableRead(error)) {
          const again = (): void => void catchUp(state, rangeOf, retries + 1);
          state.retries.add(setTimeout(again, backoffDelay(RETRY_BACKOFF, retries)));
        }
        return { count: 0, complete: false };
      } finally {
        // Live messages must not wait for retries.
        flushBuffered(state);
      }
    };
    state.lastReplay = state.lastReplay.then(attempt, attempt);
    return state.lastReplay;
  };

  // `establish` requests the durable membership, if the channel needs one.
  const { establish, retrySettings } = createDurableJoiner({ memberships, events, reads: options.reads });

  const joining = new Map<string, Promise<Joined>>();
  const join = async (input: string, joinOptions: JoinOptions = {}): Promise<Joined> => {
    const channel = channelPattern(input);
    const known = states.get(channel);
    if (known !== undefined) return { ...describeJoin(known), replayed: Promise.resolve({ count: 0, complete: true }) };
    // Concurrent joins of a channel share one subscription.
    const pending = joining.get(channel) ?? subscribeAndReplay(channel, joinOptions);
    joining.set(channel, pending);
    try {
      return await pending;
    } finally {
      joining.delete(channel);
    }
  };
  const subscribeAndReplay = async (channel: string, joinOptions: JoinOptions): Promise<Joined> => {
    const settings = await readSettings(options.reads, channel);
    if (nc.isClosed() || nc.isDraining()) throw closedError(channel);
    // Stop if the delivery service denies the read. The broker would accept `a.>` under a grant of `a.*`, and silently
    // deliver only part of it.
    if (settings instanceof CotalError && settings.code === ErrorCode.PermissionDenied) {
      throw joinError(channel, settings, settings.next);
    }
    const state = subscribe(channel);
    try {
      await flush(nc);
    } catch (thrown) {
      closeChannel(state);
      throw thrown;
    }
    // A rejection reaches the subscription's callback before the flush resolves.
    if (state.refused !== undefined) throw joinError(channel, state.refused);
    states.set(channel, state);
    if (!(settings instanceof CotalError)) applyChannelSettings(state, settings, options.mode, events);
    else if (memberships !== undefined) warnUnknownClass(state, settings, events);
    // A wildcard join has no history to replay, so live posts can flow at once.
    if (!isConcrete(channel)) {
      events.emit({ type: "shortfall", subject: channel, message: NO_REPLAY });
      flushBuffered(state);
      if (settings instanceof CotalError && isRetryableRead(settings)) retrySettings(state);
      await establish(state);
      return { ...describeJoin(state), replayed: Promise.resolve({ count: 0, complete: true }) };
    }
    let knownSettings: Settings | CotalError | undefined = settings;
    const replayed = catchUp(state, async () => {
      if (knownSettings instanceof CotalError) {
        // The join could not read the settings. Throw, so that `catchUp` reports the error and retries this callback.
        // The retry finds `knownSettings` undefined and reads them again.
        const failed = knownSettings;
        knownSettings = undefined;
        throw failed;
      }
      if (knownSettings === undefined) {
        applyChannelSettings(state, (knownSettings = await options.reads.frontier(channel)), options.mode, events);
        void establish(state);
      }
      const range = replayRange(knownSettings, joinOptions, options.now);
      if (range === undefined) return undefined;
      // Read the end of the stream again, so that the replay includes posts made while we were subscribing.
      const { frontier } = await options.reads.frontier(channel);
      return frontier === 0 ? undefined : { ...range, upToSeq: frontier };
    });
    await establish(state);
    return { ...describeJoin(state), replayed };
  };

  const missedRange = async (state: ChannelState, sinceMs: number): Promise<HistoryRange | undefined> => {
    const fromSeq = (state.position ?? 0) + 1;
    const { frontier } = await options.reads.frontier(state.channel);
    state.nextPosition = undefined;
    if (frontier < fromSeq - 1) {
      // The stream was rolled back, so the position is meaningless. Read by time instead.
      return frontier === 0 ? undefined : { sinceMs, upToSeq: frontier };
    }
    return frontier < fromSeq ? undefined : { fromSeq, upToSeq: frontier };
  };
  /** True for a durable channel without a membership: no copies are stored, so missed posts must come from history. */
  const needsReplay = (state: ChannelState): boolean =>
    state.class === "durable" && !state.isMember && state.position !== undefined && isConcrete(state.channel);

  return {
    join,
    down: () => {
      disconnectedAt = options.now();
      for (const state of states.values()) {
        // A member's missed posts arrive later as copies. `position` must not pass them, so it stops advancing.
        state.isFrozen ||= state.isMember;
        // Buffer live messages after the reconnect until the missed ones have been replayed.
        if (needsReplay(state)) state.buffered ??= createFifo();
      }
    },
    up: () => {
      for (const state of states.values()) {
        if (needsReplay(state)) void catchUp(state, () => missedRange(state, disconnectedAt));
        else if (!state.isMember)
          events.emit({ type: "shortfall", subject: state.channel, message: MISSED_POSTS_MESSAGE });
      }
    },
    leave: async (input) => {
      const channel = channelPattern(input, { existing: true });
      const state = states.get(channel);
      if (state === undefined && !pendingLeaves.has(channel)) return false;
      if (state?.isMember === true) pendingLeaves.add(channel);
      if (state !== undefined) closeChannel(state);
      states.delete(channel);
      await flush(nc);
      if (!pendingLeaves.has(channel) || memberships === undefined) return true;
      try {
        await memberships.leave(channel);
        pendingLeaves.delete(channel);
      } catch (thrown) {
        throw leaveFailedError(channel, toCotalError(thrown));
      }
      return true;
    },
    joined: () => [...states.values()].map(describeJoin),
    stop: () => {
      for (const state of states.values()) closeChannel(state);
      states.clear();
    },
  };
}

/** The `frontier` read also returns the channel's settings. A failure is returned instead of thrown. */
async function readSettings(reads: Reads, channel: string): Promise<Settings | CotalError> {
  try {
    return await reads.frontier(channel);
  } catch (thrown) {
    return toCotalError(thrown);
  }
}

function closeChannel(state: ChannelState): void {
  state.isClosed = true;
  for (const retry of state.retries) clearTimeout(retry);
  state.subscription.unsubscribe();
}

/** Makes a round trip, after which any permission errors have arrived. */
async function flush(nc: NatsConnection): Promise<void> {
  try {
    await withTimeout(nc.flush(), FLUSH_MS, unconfirmedError);
  } catch (thrown) {
    throw fromNats(thrown, "update the channel subscription");
  }
}

function unconfirmedError(): CotalError {
  return notExecuted(
    ErrorCode.Unavailable,
    `the broker did not confirm the subscription change within ${FLUSH_MS} ms`,
    "try again once the connection is up",
  );
}

function closedError(channel: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `cannot join ${keepStart(channel, 200)}: the connection is closed`, {
    outcome: Outcome.NotExecuted,
    next: "open a new session",
  });
}

function joinError(channel: string, cause: CotalError, next?: string): CotalError {
  if (cause.code !== ErrorCode.PermissionDenied) return cause;
  return new CotalError(ErrorCode.PermissionDenied, `this credential may not read #${keepStart(channel, 200)}`, {
    outcome: Outcome.NotExecuted,
    next:
      next ??
      "join a channel on its read list, or ask the operator for access (cotal actor grant, or cotal mint in a static space)",
    cause,
  });
}
