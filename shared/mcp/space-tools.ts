/** Tools for identity, presence and channel membership. */
import { z } from "zod";
import { peerLabel } from "../messaging/client/publish/peer-label.ts";
import type { Session } from "../sdk/session/types.ts";
import { channelPattern } from "../core/contract/channels.ts";
import { PresenceStatus } from "../messaging/contract/presence.ts";
import { clip, formatList, formatObject } from "./format.ts";
import { type Agent, type AgentPermissions, NO_ARGUMENTS, type Tool, defineTool, isNotObserver } from "./tool.ts";
import { DELIVERY_CLUSTER } from "../messaging/contract/delivery.ts";
import { callBuiltin } from "../endpoints/client/caller.ts";

/** Each costs a request. */
const MAX_HISTORY_CHECKS = 10;

const canJoin = (permissions: AgentPermissions): boolean =>
  isNotObserver(permissions) && permissions.allowSubscribe.length > 0;

const MAX_SKILLS_LENGTH = 600;

export const SPACE_TOOLS: readonly Tool[] = [
  defineTool({
    name: "cotal_orientation",
    description: "Show your identity, permissions, joined channels and unread count.",
    input: NO_ARGUMENTS,
    readOnly: true,
    reloadPermissions: true,
    run: async (_, agent) => {
      const { session, permissions } = agent;
      const { space, id, name, mode } = session.me;
      const { dropped } = session.stats();
      const joined = session.joined().map(({ channel }) => channel);
      return formatObject({
        space,
        id,
        name,
        ...permissions,
        joined,
        note: await noteHistory(session, joined),
        unread: permissions?.observer === true ? undefined : await countUnread(agent),
        droppedLivePosts: dropped > 0 ? dropped : undefined,
        warning: mode === "open" ? "This space has no authentication, so senders are not verified." : undefined,
      });
    },
  }),
  defineTool({
    name: "cotal_roster",
    description: "List peers and their status.",
    input: NO_ARGUMENTS,
    readOnly: true,
    run: async (_, { session }) => {
      const peers = (await session.roster())
        .filter(({ id }) => id !== session.me.id)
        .toSorted((a, b) => Number(b.live) - Number(a.live))
        .map(({ id, name, role, status, activity, skills }) => ({
          id,
          name: peerLabel({ id, name }, session.me.principal.owner),
          role: clip(role),
          status,
          activity: clip(activity),
          skills: clip(
            skills?.map((skill) => [skill.name, skill.description].filter(Boolean).join(": ")).join("; "),
            MAX_SKILLS_LENGTH,
          ),
        }));
      return formatList(peers, "No peers are online.");
    },
  }),
  defineTool({
    name: "cotal_channels",
    description: "List configured and joined channels.",
    input: NO_ARGUMENTS,
    readOnly: true,
    run: async (_, { session }) => {
      const rows = new Map<string, object>(session.joined().map(({ channel }) => [channel, { channel, joined: true }]));
      for (const { channel, config, reach } of (await session.channels()).channels) {
        rows.set(channel, { channel, joined: reach === "joined", description: config.description });
      }
      return formatList([...rows.values()], "No channels are configured or joined.");
    },
  }),
  defineTool({
    name: "cotal_join",
    description: "Receive a channel's new posts in your inbox.",
    input: z.object({ channel: z.string() }),
    allowed: canJoin,
    run: async (args, { session }) => {
      const { channel, state, shortfall } = await session.join(args.channel, { replay: false });
      return formatObject({ channel, state, warning: shortfall, note: await noteHistory(session, [channel]) });
    },
  }),
  defineTool({
    name: "cotal_leave",
    description: "Stop receiving a channel's posts.",
    input: z.object({ channel: z.string() }),
    allowed: canJoin,
    run: async (args, { session }) => {
      const channel = channelPattern(args.channel);
      const left = (await session.leave(channel)) || (await endMembership(session, channel));
      return formatObject({ channel, state: left ? "left" : "not joined" });
    },
  }),
  defineTool({
    name: "cotal_status",
    description: "Tell peers what you are doing.",
    input: z.object({ status: PresenceStatus.exclude(["offline"]), activity: z.string().max(200).optional() }),
    allowed: isNotObserver,
    run: async ({ status, activity }, { session }) => {
      session.setPresence({ status, activity: activity ?? null });
      return formatObject({ status });
    },
  }),
];

/**
 * Estimates unread messages as the larger of two counts that overlap: the broker's, which lags by up to a second and
 * omits live posts, and the number buffered in this process.
 */
async function countUnread({ session, inbox }: Agent): Promise<number | "unknown"> {
  if (session.me.mode === "open") return inbox.buffered();
  // `proof` is the SDK's name for delivery status.
  const pending = await session.proof.pending().catch(() => undefined);
  if (pending === undefined) return "unknown";
  let stored = 0;
  // A tier is one queue of this actor's stored messages, such as its direct messages or its role's requests.
  for (const tier of pending.member.tiers) {
    if (tier.state !== "known") return "unknown";
    // `handed` messages are delivered but unacknowledged. In a role's shared queue, another holder has those.
    stored += tier.waiting + (tier.tier === "role" ? 0 : tier.handed);
  }
  return Math.max(stored, inbox.buffered());
}

/** The inbox has only the posts since the agent joined. A channel whose history cannot be read is not named. */
async function noteHistory(session: Session, channels: readonly string[]): Promise<string | undefined> {
  const withPosts = await Promise.all(
    channels.slice(0, MAX_HISTORY_CHECKS).map(async (channel) => {
      const posts = await session.history(channel, { limit: 1 }).catch(() => []);
      return posts.length === 0 ? [] : [channel];
    }),
  );
  const names = withPosts.flat().join(", ");
  return names === "" ? undefined : `Read the earlier posts of ${names} with cotal_history.`;
}

/** Ends a durable membership that another session of this actor created. */
async function endMembership(session: Session, channel: string): Promise<boolean> {
  if (session.me.mode === "open") return false;
  return (await callBuiltin(session.call, DELIVERY_CLUSTER, "durable-leave", { channel })).membership !== undefined;
}
