/** Classifies how a channel can reach a reader. Mentions arrive even from live channels that are not joined (§4). */
import { matches } from "../../protocol/base/channels.ts";
import type { Mode } from "../auth/identity.ts";

/**
 * `joined`: covered by a joined pattern. `mention-reachable`: not joined, but mentions are delivered while the channel's
 * class is `live`. `readable`: not joined, in an open space, which does not deliver mentions.
 */
export type Reach = "joined" | "mention-reachable" | "readable";

/** The channel must be on the caller's read list. */
export function reachOf(channel: string, joined: readonly string[], mode: Mode): Reach {
  if (joined.some((pattern) => matches(pattern, channel))) return "joined";
  return mode === "open" ? "readable" : "mention-reachable";
}
