/**
 * The console's procedures for channels and direct messages. The page reads stored messages by sequence, so an outage
 * can cause neither a gap nor a duplicate, and reading takes nothing from the user's inbox.
 */
import { z } from "zod";
import {
  type InboxItem,
  type Session,
  peerLabel,
  readDirectMessages,
  resolveRecipient,
} from "../../../shared/sdk/index.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { concreteChannel } from "../../../shared/core/contract/channels.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { filesIn, isControlPart } from "../../../shared/requests/contract/status.ts";
import type { ArtifactPart, Part } from "../../../shared/messaging/contract/parts.ts";
import { extractMentions } from "../../../shared/messaging/client/publish/compose.ts";
import { procedure } from "./procedure.ts";
import { knownNames } from "../../../shared/messaging/client/presence/people.ts";
import { PERSON_ACTOR } from "../../../shared/identity/contract/people.ts";
import { createNoticeVerifier } from "../../../shared/messaging/client/takes/notices.ts";
import { requestIdOf } from "../../../shared/requests/contract/requests.ts";

export type Message = {
  readonly seq: number;
  readonly id: string;
  /** The verified `owner.actor`. */
  readonly from: string;
  /** A display label that cannot pass for another sender's. */
  readonly sender: string;
  readonly at: number;
  readonly text: string;
  readonly files: readonly ArtifactPart[];
  readonly otherParts: readonly unknown[];
  readonly replyTo: string | undefined;
};

export type DirectMessage = Message & {
  /** The other party. */
  readonly peer: string;
  /** Set if it is one of the user's requests, or a reply to one. */
  readonly requestId: string | undefined;
  readonly thread: string | undefined;
};

const seq = z.int().min(0);
const kind = z.enum(["chat", "dm"]);

export const CONVERSATIONS = {
  /** The names that a mention can use. */
  mentionNames: procedure(z.object({}), async ({ session }) =>
    (await peersAndPeople(session))
      .filter(({ id, name }) => id !== session.me.id && extractMentions(`@${name}`)[0] === name.toLowerCase())
      .map((peer) => ({
        name: peer.name,
        label: peerLabel(peer, session.me.principal.owner, knownNames(session)),
        role: peer.role,
      })),
  ),
  channels: procedure(z.object({}), async ({ session }) => {
    const listed = (await session.channels()).channels.map(({ channel, config }) => ({
      channel,
      description: config.description,
    }));
    // Only registered channels are listed. Add #general, which most spaces use without registering it.
    const isMissing = !listed.some(({ channel }) => channel === "general") && (await mayRead(session, "general"));
    return isMissing ? [{ channel: "general", description: undefined }, ...listed] : listed;
  }),
  resolve: procedure(z.object({ kind, name: z.string() }), async ({ session }, args) =>
    args.kind === "dm" ? dotForm(await resolveRecipient(session, args.name)) : concreteChannel(args.name),
  ),
  history: procedure(
    z.object({
      channel: z.string(),
      limit: z.int().min(1).max(500),
      fromSeq: seq.exactOptional(),
      upToSeq: seq.exactOptional(),
    }),
    async ({ session }, { channel, ...range }) =>
      (await session.history(channel, range)).map((item) => messageOf(session, item)),
  ),
  directMessages: procedure(z.object({ fromSeq: seq }), async ({ session }, { fromSeq }) => {
    const page = await readDirectMessages(session, fromSeq);
    const messages = (await withoutNotices(session, page.messages)).map((item): DirectMessage => {
      const isOwn = item.from.id === session.me.id;
      return {
        ...messageOf(session, item),
        peer: isOwn ? item.to : item.from.id,
        requestId: requestIdOf(isOwn ? item.id : item.replyTo),
        thread: item.contextId,
      };
    });
    return { ...page, messages };
  }),
  send: procedure(
    z.object({ kind, to: z.string(), text: z.string().min(1), replyTo: z.string().exactOptional() }),
    ({ session }, { kind, to, text, ...options }) =>
      kind === "dm" ? session.dm(to, text, options) : session.send(to, text, options),
  ),
  delivery: procedure(z.object({ kind, id: z.string(), seq }), async ({ session }, message) => {
    const [found] = (await session.proof.trace(message)).found;
    if (found === undefined || found.kind === "ask") return { recipients: [], isPartial: false };
    // A post's recipients are `shown` only to readers of its channel.
    const { list = [], whole: isComplete = false } =
      found.kind === "dm" ? { list: found.recipients, whole: true } : found.recipients.shown ? found.recipients : {};
    const recipients = list.map(({ lifecycle, name, state }) => ({
      // `lifecycle` is `owner.actor.uid`, so removing the UID leaves the principal.
      label: peerLabel(
        { id: lifecycle.slice(0, lifecycle.lastIndexOf(".")), name },
        session.me.principal.owner,
        knownNames(session),
      ),
      state,
    }));
    return { recipients, isPartial: !isComplete };
  }),
};

/** The delivery service's notices say who has taken a request to a role, which its thread shows. An imitation stays. */
async function withoutNotices<T extends InboxItem>(session: Session, items: readonly T[]): Promise<T[]> {
  const { verify } = createNoticeVerifier(async () => (await session.space()).daemons);
  const verified = await Promise.all(items.map((item) => new Promise<InboxItem>((resolve) => verify(item, resolve))));
  return items.filter((_, index) => !("notice" in (verified[index] ?? {})));
}

/** A person who is offline can be mentioned too. */
async function peersAndPeople(session: Session): Promise<{ id: string; name: string; role?: string | undefined }[]> {
  const people = Object.entries(knownNames(session)).map(([owner, name]) => ({ id: `${owner}.${PERSON_ACTOR}`, name }));
  return [...new Map([...people, ...(await session.roster())].map((peer) => [peer.id, peer])).values()];
}

async function mayRead(session: Session, channel: string): Promise<boolean> {
  try {
    await session.history(channel, { fromSeq: 1, limit: 1 });
    return true;
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.PermissionDenied)) return false;
    throw thrown;
  }
}

export const otherPartsIn = (parts: readonly Part[]): Part[] =>
  parts.filter((part) => part.kind !== "text" && part.kind !== "artifact" && !isControlPart(part));

export function messageOf(session: Session, item: InboxItem): Message {
  const { owner } = session.me.principal;
  return {
    seq: item.receivedSeq ?? 0,
    id: item.id,
    from: item.from.id,
    sender: peerLabel(item.from, owner, knownNames(session)),
    at: item.ts,
    text: item.text,
    files: filesIn(item.parts),
    otherParts: otherPartsIn(item.parts),
    replyTo: item.replyTo,
  };
}
