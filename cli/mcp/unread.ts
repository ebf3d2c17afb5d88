/** Describes unread messages for `cotal hook`, without their text and without reading them. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { retry } from "../../shared/core/async/retry.ts";
import { isMentioned } from "../../shared/core/contract/agent-names.ts";
import { DEFAULT_LIMITS } from "../../shared/messaging/client/limits.ts";
import type { TierPending } from "../../shared/messaging/contract/delivery-status-shapes.ts";
import type { Session, Waiting } from "../../shared/sdk/session/types.ts";

/** One message, or `count` messages whose senders are not known. */
export const Unread = z.object({
  /** The same in every report and process. */
  key: z.string(),
  kind: z.enum(["dm", "mention", "request", "post"]),
  from: z.string().optional(),
  count: z.int().default(1),
});
export type Unread = z.infer<typeof Unread>;

export const UnreadReport = z.object({
  /** The agent's owner. */
  owner: z.string(),
  messages: z.array(Unread),
  /** Whether more messages may wait than are listed. */
  isPartial: z.boolean(),
});
export type UnreadReport = z.infer<typeof UnreadReport>;

/**
 * `recent` needs no request to the space, but omits role requests and messages that are still on their way. `held` is
 * the same, except that it does not make the session start to fetch messages.
 */
export const Freshness = z.enum(["held", "recent", "confirmed"]);
export type Freshness = z.infer<typeof Freshness>;

const FETCH_TIMEOUT_MS = 5000;

/** `name` is the recipient's. */
export function describeUnread({ kind, from, id, ts, mentions = [] }: Waiting, name: string): Unread {
  const key = createHash("sha256")
    .update(JSON.stringify([kind, from.id, id, ts]))
    .digest("base64url")
    .slice(0, 22);
  const kinds = { dm: "dm", ask: "request", chat: isMentioned(mentions, name) ? "mention" : "post" } as const;
  return { key, kind: kinds[kind], from: from.id, count: 1 };
}

/** Describes stored posts or role requests, whose senders only a reader learns. */
export function describeTier(tier: TierPending): Unread[] {
  if (tier.state !== "known" || tier.tier === "dm") return [];
  // In a role's shared queue, another holder has the requests that were handed out.
  const count = tier.waiting + (tier.tier === "role" ? 0 : tier.handed);
  const kind = tier.tier === "role" ? "request" : "post";
  return count === 0 ? [] : [{ key: `${kind}:${tier.oldestAt}:${count}`, kind, count }];
}

/**
 * Returns a function that lists what `cotal_inbox` would return. `held` lists the messages in this process. The session
 * fetches direct messages and posts, as it does after any inbox call, but acknowledges none and fetches no role request.
 */
export function unreadLister(
  session: Session,
  held: () => readonly Waiting[],
): (freshness: Freshness) => Promise<UnreadReport> {
  let hasFetchedPosts = false;
  const isFull = (kind: Waiting["kind"]): boolean =>
    held().filter((item) => item.kind === kind).length >= DEFAULT_LIMITS.held;
  const isFetched = (tier: TierPending): boolean => {
    if (tier.state !== "known" || tier.tier === "role" || tier.waiting === 0) return true;
    // Later posts arrive live, and waiting for their copies would delay every hook in a busy channel.
    return tier.tier === "dm" ? isFull("dm") : hasFetchedPosts || isFull("chat");
  };
  /** Returns `undefined` if the space cannot tell what it stores. */
  const fetchStored = async (): Promise<readonly TierPending[] | undefined> => {
    // An open space has no delivery status. A round trip lets earlier messages arrive.
    if (session.me.mode === "open") return session.space().then(() => []);
    const tiers = await retry<readonly TierPending[]>(
      { until: (all) => all.every(isFetched), delay: 50, timeoutMs: FETCH_TIMEOUT_MS },
      async () => (await session.proof.pending()).member.tiers,
    );
    hasFetchedPosts ||= tiers.every(isFetched);
    return tiers;
  };
  return async (freshness) => {
    if (freshness !== "held") await session.listen({ role: false });
    const tiers = freshness === "confirmed" ? await fetchStored().catch(() => undefined) : [];
    return {
      owner: session.me.principal.owner,
      messages: [
        ...held().map((item) => describeUnread(item, session.me.name)),
        ...(tiers ?? []).filter(({ tier }) => tier === "role").flatMap(describeTier),
      ],
      isPartial: tiers?.every(isFetched) !== true || isFull("dm") || isFull("chat"),
    };
  };
}
