/**
 * Decides which messages expect an answer, and sends a turn's final text as that answer. An agent's reply is never
 * answered automatically, so two agents cannot keep replying to each other.
 */
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { MAX_NAME_LENGTH } from "../../../../shared/core/contract/grammar.ts";
import { AUTOMATIC_PART, type Part, text } from "../../../../shared/messaging/contract/parts.ts";
import { isMentioned } from "../../../../shared/core/contract/agent-names.ts";
import { fitAnswer } from "../long-text.ts";
import type { Delegation, Request } from "./store.ts";

/** How long a direct message without `replyTo` is taken as the answer to an open question. */
const UNMARKED_REPLY_MS = 10 * 60_000;
const MAX_ID_LENGTH = 256;

/** People send as the actor `cli`, and expect an answer to their replies too. */
export const isPerson = (sender: string): boolean => sender.endsWith(".cli");

export function isAddressed(item: InboxItem, name: string): boolean {
  return item.kind !== "chat" || isMentioned(item.mentions, name);
}

/** Returns the message as a request, or undefined if its sender expects no answer. */
export function requestOf(item: InboxItem, me: Session["me"]): Request | undefined {
  const isNotice = item.kind === "dm" && item.notice !== undefined;
  // The kind `ask` is a role request, which expects an answer even if it has `replyTo`.
  const isReply = item.kind !== "ask" && item.replyTo !== undefined && !isPerson(item.from.id);
  const isAutomatic = item.parts.some(({ kind }) => kind === AUTOMATIC_PART);
  if (isNotice || isReply || isAutomatic || item.from.id === me.id || !isAddressed(item, me.name)) return undefined;
  return {
    id: item.id.slice(0, MAX_ID_LENGTH),
    from: item.from.id,
    name: keepStart(item.from.name, MAX_NAME_LENGTH),
    channel: item.kind === "chat" ? item.channel : undefined,
  };
}

/**
 * A delegation is a message that the agent sent while working on a request. If `item` answers one, returns that
 * request. An answer names the delegation in `replyTo`, or is an unmarked direct message from its recipient (`to`).
 */
export function matchDelegation(delegations: readonly Delegation[], item: InboxItem): Request | undefined {
  // A message that a managed peer sends during a turn has a `contextId`, so its own question is not taken as an answer.
  const isUnmarked = item.kind === "dm" && (item.replyTo ?? item.contextId) === undefined && !isPerson(item.from.id);
  const match = delegations.find(({ id, to, at }) =>
    isUnmarked ? to === item.from.id && Date.now() - at < UNMARKED_REPLY_MS : id === item.replyTo,
  );
  // Clear `to`, so that later direct messages without `replyTo` from this peer are not taken as answers too.
  if (match !== undefined) match.to = undefined;
  return match?.request;
}

/** Answers a mention in its channel if the agent may post there, and anything else by direct message. */
export async function sendAutomatic(session: Session, request: Request, body: string): Promise<void> {
  const parts: Part[] = [text(fitAnswer(body)), { kind: AUTOMATIC_PART }];
  const options = { replyTo: request.id, ...(request.contextId !== undefined && { contextId: request.contextId }) };
  if (request.channel !== undefined) {
    try {
      return void (await session.send(request.channel, parts, { ...options, mentions: [request.name] }));
    } catch (thrown) {
      const { code } = toCotalError(thrown);
      if (code !== ErrorCode.PermissionDenied && code !== ErrorCode.BadRequest) throw thrown;
    }
  }
  await session.dm(request.from, parts, options);
}

/** Tells a sender privately what became of a request. `what` continues a sentence that starts with the agent's name. */
export function sendNotice(session: Session, request: Request, what: string): Promise<void> {
  return sendAutomatic(session, { ...request, channel: undefined }, `${session.me.name} ${what}`);
}

export const sendRefusal = (session: Session, request: Request, why: string): Promise<void> =>
  sendNotice(session, request, `did not handle your message: ${why}`);
