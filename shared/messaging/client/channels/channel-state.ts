/**
 * The state of one joined channel (§7).
 *
 * A channel is `joined durable` only after the broker has accepted the subscription and the delivery service has stored
 * the membership.
 */
import type { Subscription } from "@nats-io/transport-node";
import { type CotalError, ErrorCode } from "../../../core/contract/errors.ts";
import { isConcrete } from "../../../core/contract/channels.ts";
import { type DeliveryClass, effectiveConfig } from "../../contract/channel-config.ts";
import type { Delivery } from "../../contract/message.ts";
import type { Fifo } from "../inbox/fifo.ts";
import type { Events } from "../events.ts";
import type { HistoryRange } from "./history.ts";
import type { Mode } from "../../../identity/client/identity.ts";
import { shortfallOf } from "./memberships.ts";
import type { Reads } from "../reads.ts";

/** Options of `session.join`. */
export type JoinOptions = {
  /** Whether to replay history. Defaults to the channel's setting (§7). */
  readonly replay?: boolean;
  /**
   * Replays from this sequence of the chat stream instead of the configured window. Ignored if beyond its end.
   */
  readonly fromSeq?: number;
};

/** The result of `session.join`. */
export type Joined = {
  /** The normalised channel or pattern. */
  readonly channel: string;
  /** `joined durable` if posts are also stored for this member while it is offline (§7). */
  readonly state: "joined live" | "joined durable";
  /** The channel's delivery class, or `unknown` if its settings could not be read. */
  readonly class: DeliveryClass | "unknown";
  /** Explains why durable delivery is unavailable on a channel that should have it. */
  readonly shortfall?: string;
  /** The last chat stream sequence at the time of the join. */
  readonly frontier?: number;
  /** All posts up to this stream sequence have reached the inbox. To resume, join with `fromSeq: position + 1`. */
  readonly position?: number;
  /** Resolves when the first replay attempt ends. Replay pauses while 1,000 of its messages are unread. */
  readonly replayed: Promise<Replayed>;
};

/**
 * The result of replaying a channel's history: `count` is the number of messages. If `complete` is false, the error was
 * emitted as an event. Transient failures are retried in the background.
 */
export type Replayed = { readonly count: number; readonly complete: boolean };

export type Settings = Awaited<ReturnType<Reads["frontier"]>>;

/** `bytes` is its size as it was sent. */
export type LivePost = { readonly delivery: Delivery; readonly bytes: number };

export type ChannelState = {
  readonly channel: string;
  readonly subscription: Subscription;
  class: DeliveryClass | "unknown";
  shortfall: string | undefined;
  /** The durable membership is stored. */
  isMember: boolean;
  /** Set when the connection drops while `isMember`. `position` then stops, as missed posts arrive later as copies. */
  isFrozen: boolean;
  frontier: number | undefined;
  /** The chat stream sequence up to which this channel's posts have reached the inbox. */
  position: number | undefined;
  /** A replay has succeeded, so `position` can be reported. */
  caughtUp: boolean;
  /**
   * Live posts carry no sequence, so `position` advances by polling the end of the chat stream. This is the last
   * result. It becomes `position` one poll later, when earlier posts have arrived.
   */
  nextPosition: number | undefined;
  /** Live messages received since that poll. */
  sinceCheckpoint: number;
  /** Live messages buffered during a replay. */
  buffered: Fifo<LivePost> | undefined;
  /** The latest replay. The next one waits for it. */
  lastReplay: Promise<Replayed>;
  readonly retries: Set<NodeJS.Timeout>;
  /** Set if the broker rejected the subscription. */
  refused: CotalError | undefined;
  isClosed: boolean;
};

export const RETRY_BACKOFF = { baseMs: 1000, capMs: 30_000 };

const OPEN_SPACE =
  "durable backstop unavailable: an open space stores no copies for offline members; read history for missed messages";

export const MISSED_POSTS_MESSAGE = "messages posted while the connection was down are not shown";

export const NO_REPLAY = "a pattern has no replay, because history is read one channel at a time";

/** Applies the channel's settings and reports any limit on durable delivery that follows from them. */
export function applyChannelSettings(state: ChannelState, settings: Settings, mode: Mode, events: Events): void {
  const previousShortfall = state.shortfall;
  state.frontier = settings.frontier;
  state.position = settings.frontier;
  state.class = effectiveConfig(settings.config, settings.defaults).deliveryClass;
  // Clear a warning from when the class was unknown.
  if (state.class !== "durable" && isConcrete(state.channel)) state.shortfall = undefined;
  if (isLiveOnlyPattern(state.channel)) state.shortfall = LIVE_ONLY_PATTERN;
  else if (state.class === "durable" && mode === "open") state.shortfall = OPEN_SPACE;
  if (state.shortfall !== undefined && state.shortfall !== previousShortfall && !state.isMember) {
    events.emit({ type: "shortfall", subject: state.channel, message: state.shortfall });
  }
}

/** Warns when the settings cannot be read, because the channel may be durable (§7). */
export function warnUnknownClass(state: ChannelState, error: CotalError, events: Events): void {
  state.shortfall = isLiveOnlyPattern(state.channel) ? LIVE_ONLY_PATTERN : shortfallOf(error);
  events.emit({ type: "shortfall", subject: state.channel, message: state.shortfall });
}

const LIVE_ONLY_PATTERN = "a pattern with * or the root > cannot have a durable membership, so it is joined live only";

function isLiveOnlyPattern(channel: string): boolean {
  return channel === ">" || channel.split(".").includes("*");
}

export function isRetryableRead(error: CotalError): boolean {
  return error.code !== ErrorCode.PermissionDenied && error.code !== ErrorCode.BadRequest;
}

/** Returns where a join's replay starts, or `undefined` for no replay. */
export function replayRange(
  settings: Settings,
  { replay, fromSeq }: JoinOptions,
  now: () => number,
): Omit<HistoryRange, "upToSeq"> | undefined {
  const config = effectiveConfig(settings.config, settings.defaults);
  if (!(replay ?? config.replay)) return undefined;
  // A position beyond the end of the stream predates a rollback, and would skip new messages.
  if (fromSeq !== undefined && fromSeq <= settings.frontier + 1) return { fromSeq };
  return config.replayWindowMs === undefined ? {} : { sinceMs: Math.max(0, now() - config.replayWindowMs) };
}

export function describeJoin(state: ChannelState): Omit<Joined, "replayed"> {
  return {
    channel: state.channel,
    state: state.isMember ? "joined durable" : "joined live",
    class: state.class,
    ...(state.shortfall === undefined ? {} : { shortfall: state.shortfall }),
    ...(state.frontier === undefined ? {} : { frontier: state.frontier }),
    ...(state.caughtUp && state.position !== undefined ? { position: state.position } : {}),
  };
}
