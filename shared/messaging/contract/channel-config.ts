/**
 * Channel settings and their defaults (§7).
 *
 * Invariant: only `effectiveConfig` resolves replay and delivery class. Join, history, fan-out and membership all
 * call that function, so they cannot disagree.
 */
import { z } from "zod";
import { durationMs } from "../../core/contract/duration.ts";
import { REPLAY_WINDOW } from "../../core/contract/grammar.ts";
import { isChannel } from "../../core/contract/channels.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { keepStart } from "../../core/contract/shorten.ts";

/** Keys of the channel defaults (§7) and the space settings in the registry, the KV bucket of channel settings. */
export const DEFAULTS_KEY = "=defaults";
export const SPACE_KEY = "=space";
/** Key of the row that says whether Cotal or an operator chose the number of member groups. */
export const AUTOMATIC_GROUPS_KEY = "=groups";

/** Whether a key of the registry belongs to the space, and not to a channel or the channel defaults. */
export const isSpaceKey = (key: string): boolean => key === SPACE_KEY || key === AUTOMATIC_GROUPS_KEY;

/** A `durable` channel stores posts for members that are offline. A `live` channel does not. */
export const DeliveryClass = z.enum(["live", "durable"]);
export type DeliveryClass = z.infer<typeof DeliveryClass>;

/** `replay` says whether a joining client receives history, and `replayWindow` how far back, such as `24h`. */
export const ChannelConfig = z.looseObject({
  replay: z.boolean().optional(),
  replayWindow: z.string().regex(REPLAY_WINDOW).optional(),
  deliveryClass: DeliveryClass.optional(),
  description: z.string().max(200).optional(),
  instructions: z.string().max(2000).optional(),
});
export type ChannelConfig = z.infer<typeof ChannelConfig>;

/** The settings of channels that do not set their own. */
export const ChannelDefaults = z.looseObject({
  replay: z.boolean().optional(),
  replayWindow: z.string().regex(REPLAY_WINDOW).optional(),
  deliveryClass: DeliveryClass.optional(),
});
export type ChannelDefaults = z.infer<typeof ChannelDefaults>;

export type EffectiveConfig = {
  readonly replay: boolean;
  /** Milliseconds, or `undefined` for all that is retained. */
  readonly replayWindowMs: number | undefined;
  readonly deliveryClass: DeliveryClass;
};

/** Resolves each setting from the channel, then the space defaults, then the built-in default (§7). */
export function effectiveConfig(
  channel: ChannelConfig | undefined,
  defaults: ChannelDefaults | undefined,
): EffectiveConfig {
  const window = channel?.replayWindow ?? defaults?.replayWindow;
  return {
    replay: channel?.replay ?? defaults?.replay ?? true,
    replayWindowMs: window === undefined ? undefined : replayWindowMs(window),
    deliveryClass: channel?.deliveryClass ?? defaults?.deliveryClass ?? "durable",
  };
}

/** 100 years: effectively unlimited, while the start time is still a valid date. */
const MAX_WINDOW_MS = 36_500 * 86_400_000;

/** Converts a window such as `24h` to milliseconds, capped at 100 years. Throws `bad-request` if it is malformed. */
export function replayWindowMs(text: string): number {
  const ms = durationMs(text, { pattern: REPLAY_WINDOW });
  if (Number.isNaN(ms)) {
    throw badRequest(
      `${JSON.stringify(keepStart(text, 40))} is not a valid replay window`,
      "write it like 90s, 30m, 24h or 7d",
    );
  }
  return Math.min(ms, MAX_WINDOW_MS);
}

/** A channel's registry key is its name (§7). Patterns are rejected. */
export function registryKey(channel: string): string {
  if (!isChannel(channel)) throw badRequest("channel settings require a concrete channel");
  return channel;
}
