/** Decides whether a reply ends a request, and how. */
import type { Reply } from "./transition.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { isBounded } from "../../../shared/core/contract/canonical.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { DEFAULT_LIMITS } from "../../../shared/core/contract/space-settings.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { withLargeIntegerHint } from "../../../shared/requests/contract/answer-schema.ts";
import { structuredAnswerIn } from "../../../shared/requests/contract/status.ts";
import { REPLY_PART, ReplyPart } from "../../../shared/requests/contract/requests.ts";
import type { Usage } from "../../../shared/requests/contract/usage.ts";
import type { RequestEnd, RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";
import { holdsRole } from "./lifecycles.ts";
import { takerOf } from "./position.ts";
import { mismatchOf } from "./schema-checks.ts";

/** An answer is nested this deep in the documents that carry it on, such as a run's journal. */
const ENCLOSING_DEPTH = 8;

/** Returns undefined unless the message at `seq` is a reply to the request. */
export async function readReply(
  { store, space }: RequestContext,
  request: RequestRow,
  seq: number,
): Promise<Reply | undefined> {
  const entry = await leaderGet(store, spaceNames(space).dm, seq);
  if (entry === undefined) return undefined;
  const read = readDelivery(entry.subject, entry.data, entry.headers?.keys());
  if (!read.ok || read.delivery.target !== dotForm(request.sender)) return undefined;
  const { message } = read.delivery;
  return message.replyTo === request.messageId ? { entry, message } : undefined;
}

/** Whether the request was sent to this actor, or to its role. */
export async function mayAnswer(context: RequestContext, request: RequestRow, address: string): Promise<boolean> {
  const { route = request.to, agent } = request;
  if ("agent" in route) return route.agent === address;
  if (agent === address || (await holdsRole(context, address, route.role))) return true;
  // A holder may have been retired since it answered.
  return (await takerOf(context, request)) === address;
}

export const usageIn = ({ message }: Reply): Usage | undefined =>
  ReplyPart.safeParse(message.parts.find(({ kind }) => kind === REPLY_PART)).data?.usage;

/** Returns undefined for a reply that only reports progress. Checking an answer can be slow, so call `mayAnswer` first. */
export async function endOf(request: RequestRow, { entry, message }: Reply): Promise<RequestEnd | undefined> {
  const { schema } = request;
  const at = entry.timeMs;
  const part = message.parts.find(({ kind }) => kind === REPLY_PART) ?? {
    kind: REPLY_PART,
    state: "answered",
  };
  const declared = ReplyPart.safeParse(part).data;
  if (declared === undefined) return { state: "failed", at, reason: `the reply has an invalid ${REPLY_PART} part` };
  const { state } = declared;
  if (state === "working") return undefined;
  if (entry.data.length > DEFAULT_LIMITS.agent.payload || !isBounded(message, ENCLOSING_DEPTH)) {
    return { state: "failed", at, reason: "the reply is too large or nested too deeply; send it as a file" };
  }

  const end = {
    state,
    at,
    replySeq: entry.seq,
    conversationLost: hasLostConversation(request, message.from.id, declared),
    conversationShortened: declared.conversationShortened === true || undefined,
    conversationId: declared.conversationId,
  };
  if (state !== "answered" || schema === undefined) return end;
  const answer = structuredAnswerIn(message.parts);
  const mismatch = await mismatchOf(request, answer);
  if (mismatch === undefined) return end;
  return {
    ...end,
    state: "failed",
    reason: `the answer does not match the schema: ${withLargeIntegerHint(mismatch, answer)}`,
  };
}

function hasLostConversation(
  request: RequestRow,
  agent: string,
  { conversationId, conversationLost }: ReplyPart,
): boolean {
  const { isResumable, previousAgent, isPreviousAgentResumable } = request;
  // An agent that continues from the stored conversation cannot know of an answer that was not stored there.
  if (isResumable === true && previousAgent !== undefined && isPreviousAgentResumable !== true) return true;
  if (conversationLost !== undefined) return conversationLost;
  const differ = (earlier: string | undefined, now: string | undefined): boolean =>
    earlier !== undefined && now !== undefined && earlier !== now;
  return (
    request.isPreviousAgentGone === true ||
    differ(request.previousAgent, agent) ||
    differ(request.previousAgentUid, request.agentUid) ||
    differ(request.previousConversationId, conversationId)
  );
}
