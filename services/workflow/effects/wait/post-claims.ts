/**
 * Gives each post to only one of the waits with `since: "start"` for an event.
 *
 * The journal shows which posts have been returned. Two concurrent waits can find the same post before either result is
 * in the journal, so until then a claim in memory decides between them.
 */
import type { EffectContext } from "../effect.ts";
import { isTaken } from "./post-cursors.ts";

/** From a queue and a post's sequence to the request id of the wait that found the post. */
type Claims = Map<string, string>;

/** A run gets a new `entries` each time it is loaded, so its claims end when it is unloaded. */
const claimsByLoadedRun = new WeakMap<EffectContext["entries"], Claims>();

/** Returns false if another wait has the post. */
export function claimPost(run: EffectContext, requestId: string, queue: string, seq: number): boolean {
  const claims = claimsOf(run);
  const post = `${queue} ${seq}`;
  const holder = claims.get(post);
  const isHeldByAnother = holder !== undefined && holder !== requestId && isPending(run, holder);
  if (isHeldByAnother || isTaken(run, queue, seq)) return false;
  claims.set(post, requestId);
  return true;
}

function claimsOf({ entries }: EffectContext): Claims {
  const claims = claimsByLoadedRun.get(entries) ?? new Map<string, string>();
  claimsByLoadedRun.set(entries, claims);
  return claims;
}

function isPending({ entries }: EffectContext, requestId: string): boolean {
  return entries.findLast((entry) => entry.requestId === requestId)?.state === "pending";
}
