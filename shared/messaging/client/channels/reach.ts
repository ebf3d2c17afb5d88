/** Classifies how a channel can reach a reader. Mentions arrive even from live channels that are not joined (§4). */
import { matches } from "../../../core/contract/channels.ts";
import type { Mode } from "../../../identity/client/identity.ts";

/**
 * Which of a channel's posts reach you.
 *
 * - `joined`: all, because you have joined the channel or a pattern that covers it.
 * - `mention-reachable`: only those that mention you, and only if the channel's class is `live`.
 * - `readable`: none. You have not joined it, and an open space does not deliver mentions.
 */
export type Reach = "joined" | "mention-reachable" | "readable";

/** The channel must be on the caller's read list. */
export function reachOf(channel: string, joined: readonly string[], mode: Mode): Reach {
  if (joined.some((pattern) => matches(pattern, channel))) return "joined";
  return mode === "open" ? "readable" : "mention-reachable";
}
