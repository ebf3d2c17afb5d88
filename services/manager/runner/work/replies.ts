/**
 * Decides which messages expect an answer, and sends a turn's final text as that answer. An agent's reply is never
 * answered automatically, so two agents cannot keep replying to each other.
 */
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { MAX_NAME_LENGTH } from "../../../../shared/core/contract/grammar.ts";
import type { ListedPart } from "../../../../shared/requests/contract/answer-parts.ts";
import { AUTOMATIC_PART, EXCHANGE_PART, type Part, text } from "../../../../shared/messaging/contract/parts.ts";
import { isMentioned } from "../../../../shared/core/contract/agent-names.ts";
import { termsOf } from "../../../../shared/requests/client/work.ts";
import { REPLY_PART, type ReplyPart, requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { fitAnswer } from "../long-text.ts";
import type { Delegation, Exchange, Request, TrackedRequest } from "../store.ts";

/** How long a direct message without `replyTo` is taken as the answer to an open question. */
export const UNMARKED_REPLY_MS = 10 * 60_000;
const MAX_ID_LENGTH = 256;
const MAX_CONTEXT_LENGTH = 4096;

/** People send as the actor `cli`, and expect an answer to their replies too. */
export const isPerson = (sender: string): boolean => sender.endsWith(".cli");

export function isAddressed(item: InboxItem, name: string): boolean {
  return item.kind !== "chat" || isMentioned(item.mentions, name);
}

export const contextIdOf = ({ id, hops }: Exchange): string => `${id}#${hops}`;

/** The message's `contextId`, unless that only repeats its exchange. See `../peers/exchanges.ts`. */
export const chosenContext = ({ contextId }: InboxItem, exchange: Exchange | undefined): string | undefined =>
  exchange !== undefined && contextId === contextIdOf(exchange) ? undefined : contextId;

export const exchangeParts = (exchange: Exchange | undefined): Part[] =>
  exchange === undefined ? [] : [{ kind: EXCHANGE_PART, ...exchange }];

/** The id of the message or tracked request that this one replies to. */
export const answeredId = ({ replyTo }: InboxItem): string | undefined => requestIdOf(replyTo) ?? replyTo;

/**
 * The requests that this process has received in their first delivery, and has not begun. The delivery service need not search
 * for an earlier answer to those. It is not stored, because a restarted runner may already have answered.
 */
export const firstDeliveries = new WeakSet<TrackedRequest>();

/** Returns the message as a request, or undefined if its sender expects no answer. */
export function requestOf(item: InboxItem, me: Session["me"], exchange?: Exchange): Request | undefined {
  const isNotice = item.kind === "dm" && item.notice !== undefined;
  // The kind `ask` is a role request, which expects an answer even if it has `replyTo`.
  const isReply = item.kind !== "ask" && item.replyTo !== undefined && !isPerson(item.from.id);
  const isAutomatic = item.parts.some(({ kind }) => kind === AUTOMATIC_PART);
  const terms = termsOf(item);
  // An agent that asks its own role can get that request itself.
  const isEcho = item.from.id === me.id && terms === undefined;
  if (isNotice || isReply || isAutomatic || isEcho || !isAddressed(item, me.name)) return undefined;
  const tracked = terms && {
    expiresAt: terms.expiresAt,
    ownExpiresAt: terms.ownExpiresAt,
    isForOther: terms.isForOther,
    schema: terms.schema,
    jsonSchema: terms.jsonSchema,
    isFollowUp: terms.isFollowUp,
    traceparent: terms.traceparent,
    tracestate: terms.tracestate,
  };
  if (tracked !== undefined && item.deliveries === 1) firstDeliveries.add(tracked);
  return {
    id: item.id.slice(0, MAX_ID_LENGTH),
    from: item.from.id,
    name: keepStart(item.from.name, MAX_NAME_LENGTH),
    channel: item.kind === "chat" ? item.channel : undefined,
    contextId: chosenContext(item, exchange)?.slice(0, MAX_CONTEXT_LENGTH),
    tracked: item.kind === "chat" ? undefined : tracked,
  };
}

/** A message that a managed peer sends during a turn has a `contextId`, so its own question is not taken as an answer. */
export const isUnmarked = (item: InboxItem): boolean =>
  item.kind === "dm" && (item.replyTo ?? item.contextId) === undefined && !isPerson(item.from.id);

/**
 * A delegation is a message that the agent sent while working on a request. If `item` answers one, returns that
 * delegation. An answer names the delegation in `replyTo`, or is an unmarked direct message from its recipient (`to`).
 */
export function matchDelegation(delegations: readonly Delegation[], item: InboxItem): Delegation | undefined {
  const match = delegations.find(({ id, to, at }) =>
    isUnmarked(item) ? to === item.from.id && Date.now() - at < UNMARKED_REPLY_MS : id === answeredId(item),
  );
  // Clear `to`, so that later direct messages without `replyTo` from this peer are not taken as answers too.
  if (match !== undefined) Object.assign(match, { to: undefined, isAnswered: true });
  return match;
}

/** The part with which a reply states the result of a tracked request. */
export function stateParts({ tracked }: Request, state: ReplyPart["state"]): ReplyPart[] {
  if (tracked === undefined) return [];
  const { conversationLost, conversationShortened, conversationId, isResumable, usage } = tracked;
  const conversation = {
    ...((conversationLost === true || isResumable === true) && { conversationLost: conversationLost === true }),
    ...(conversationShortened === true && { conversationShortened }),
    ...(conversationId && { conversationId }),
  };
  return [{ kind: REPLY_PART, state, ...conversation, ...(usage && { usage }) }];
}

/** Answers a mention in its channel if the agent may post there, and anything else by direct message, whose sequence it returns. */
export async function sendReply(
  session: Session,
  request: Request,
  body: string,
  state: ReplyPart["state"] = "working",
  attached: readonly Part[] = [],
  listed?: readonly ListedPart[],
): Promise<number | undefined> {
  const parts: Part[] = [
    text(fitAnswer(body)),
    ...attached,
    { kind: AUTOMATIC_PART },
    ...stateParts(request, state).map((ending) => ({ ...ending, ...(listed && { parts: listed }) })),
    ...exchangeParts(request.exchange),
  ];
  const options = { replyTo: request.id, ...(request.contextId !== undefined && { contextId: request.contextId }) };
  if (request.channel !== undefined) {
    try {
      await session.send(request.channel, parts, { ...options, mentions: [request.name] });
      return;
    } catch (thrown) {
      const { code } = toCotalError(thrown);
      if (code !== ErrorCode.PermissionDenied && code !== ErrorCode.BadRequest) throw thrown;
    }
  }
  return (await session.dm(request.from, parts, options)).seq;
}

export async function sendAutomatic(session: Session, request: Request, body: string): Promise<void> {
  await sendReply(session, request, body);
}

/** Tells a sender privately what became of a request. `what` continues a sentence that starts with the agent's name. */
export async function sendNotice(session: Session, request: Request, what: string): Promise<void> {
  await sendReply(session, { ...request, channel: undefined }, `${session.me.name} ${what}`, "failed");
}

export const sendRefusal = (session: Session, request: Request, why: string): Promise<void> =>
  sendNotice(session, request, `did not handle your message: ${why}`);
