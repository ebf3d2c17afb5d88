/** Opens one session for `cotal mcp` and joins its channels. */
import type { SessionEvent } from "../../shared/messaging/client/events.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { createBatchInbox } from "../../shared/mcp/inbox.ts";
import type { Agent } from "../../shared/mcp/tool.ts";
import { describeOtherHolders } from "./other-sessions.ts";
import { type Freshness, type UnreadReport, unreadLister } from "./unread.ts";
import { containedIn } from "../../shared/core/contract/channels.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { DEFAULT_CHANNELS, EVERY_CHANNEL } from "../identity/minting.ts";
import { openSession } from "../core/connection/session.ts";
import { activeMemberships } from "../messaging/memberships.ts";
import { findRecipient } from "../messaging/recipient.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";
import type { Access } from "./access.ts";
import type { DeliveryCommand } from "../../shared/endpoints/client/builtin-digests.ts";

export type AgentConnection = Agent & {
  readonly access: Access;
  readonly listUnread: (freshness: Freshness) => Promise<UnreadReport>;
  readonly state: () => "online" | "reconnecting" | "closed";
  /** Returns unread messages to the broker and disconnects. Resolves with the channels that were joined. */
  readonly close: () => Promise<readonly string[]>;
};

/** `rejoin` lists the channels of the connection that this one replaces. */
export async function connectAgent(
  access: Access,
  out: Output,
  hookDirectory: () => string,
  rejoin?: readonly string[],
): Promise<AgentConnection> {
  const { target, credentials, permissions } = access;
  const { role, observer = false } = permissions ?? {};
  const session = await openSession(
    { target, credentials, out, isLongRunning: !observer, ...(role === undefined ? {} : { role }) },
    {
      ownPosts: false,
      reconnect: { kind: "endless", capMs: 3000 },
      limits: { pullExpiresMs: 500, liveCapacity: 1000 },
    },
  );
  let state: ReturnType<AgentConnection["state"]> = "online";
  let closing: Promise<void> | undefined;
  let channels: readonly string[] = [];
  // A session forgets its channels when it closes, so save them for the connection that replaces this one.
  const saveChannels = (): void => {
    if (state === "online") channels = session.joined().map(({ channel }) => channel);
  };
  const follow = async (events: AsyncIterable<SessionEvent>): Promise<void> => {
    for await (const { type } of events) {
      if (closing !== undefined) break;
      if (type === "down") saveChannels();
      if (type === "down" || type === "up") state = type === "up" ? "online" : "reconnecting";
    }
    state = "closed";
  };
  void follow(session.events());

  const warn = (thrown: unknown): void => out.note(oneLine(toCotalError(thrown).message));
  if (!observer) channels = rejoin ?? (await initialChannels(session, access, warn));
  for (const channel of channels) await session.join(channel, { replay: false }).catch(warn);
  // In an open space, listening creates the inbox. Elsewhere messages stay at the broker until the first read.
  if (session.me.mode === "open") await session.listen({ role: false }).catch(warn);

  const inbox = createBatchInbox(session, () => state === "online");
  return {
    access,
    session,
    inbox,
    permissions,
    resolveRecipient: async (who) => dotForm(await findRecipient(target, session, who)),
    describeOtherHolders: (seemsEmpty) =>
      describeOtherHolders({ session, buffered: inbox.buffered, hookDirectory }, seemsEmpty),
    listUnread: unreadLister(session, inbox.held),
    state: () => state,
    close: async () => {
      saveChannels();
      inbox.release();
      closing ??= (state === "online" ? session.drain() : session.close()).catch(warn);
      state = "closed";
      await closing;
      return channels;
    },
  };
}

/**
 * Returns the join link's channels plus those of which the actor is already a member. If there are none, returns
 * #general if it is readable, and otherwise the actor's read list.
 */
async function initialChannels(
  session: Session,
  access: Access,
  warn: (thrown: unknown) => void,
): Promise<readonly string[]> {
  const channels = [...access.target.channels];
  const list = async (args: object) =>
    (await session.call(EndpointName.Delivery, "durable-list" satisfies DeliveryCommand, args)).data;
  try {
    if (session.me.mode !== "open") for await (const { channel } of activeMemberships(list)) channels.push(channel);
  } catch (thrown) {
    // Carry on without the list. Existing memberships still deliver once the delivery service is back.
    warn(thrown);
  }
  if (channels.length > 0) return channels;
  const readable = access.permissions?.allowSubscribe ?? EVERY_CHANNEL;
  return DEFAULT_CHANNELS.every((channel) => containedIn(readable, channel) !== undefined)
    ? DEFAULT_CHANNELS
    : readable;
}
