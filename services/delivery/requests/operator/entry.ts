/** Describes a request for the operator. */
import { leaderGet } from "../../../../shared/core/broker/storage/leader.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { type Part, textOfParts } from "../../../../shared/messaging/contract/parts.ts";
import { REQUEST_ADMIN_LIMITS, type RequestEntry } from "../../../../shared/requests/contract/admin.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { isControlPart } from "../../../../shared/requests/contract/status.ts";
import { type RequestRow, requesterOf } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { findMessage, positionOf, storedIdOf } from "../position.ts";
import { readReply } from "../replies.ts";
import { stateOf } from "../state.ts";

export const shortened = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, length - 1).toWellFormed()}…` : text;

export async function entryOf(context: RequestContext, request: RequestRow): Promise<RequestEntry> {
  const { id, to, agent, createdAt, startedAt, expiresAt, end, ancestors, retryOf, retriedAs, erasedAt } = request;
  const reason = end?.state === "failed" ? await readReplyText(context, request) : whyCancelled(request);
  return {
    id,
    state: stateOf(request),
    sender: dotForm(request.sender),
    requester: requesterOf(request).id,
    requesterName: erasedAt === undefined ? requesterOf(request).name : undefined,
    to,
    agent,
    thread: erasedAt === undefined ? request.thread : undefined,
    publication: request.publication,
    createdAt,
    startedAt,
    endedAt: end?.at,
    expiresAt,
    reason: reason && shortened(reason, REQUEST_ADMIN_LIMITS.reasonLength),
    parent: requestIdOf(ancestors?.at(-1)?.messageId),
    retryOf,
    retriedAs,
    erasedAt,
  };
}

const whyCancelled = ({ end }: RequestRow): string | undefined =>
  end?.wasUnserved === true ? "no agent of its role could take it" : end?.reason;

/** The text that the sender gets as the result. */
export async function readReplyText(context: RequestContext, request: RequestRow): Promise<string | undefined> {
  const { reason, replySeq } = request.end ?? {};
  if (reason !== undefined || replySeq === undefined) return reason;
  const reply = await readReply(context, request, replySeq);
  return reply && describeParts(reply.message.parts);
}

/** The text, and a line for each other part. */
export function describeParts(parts: readonly Part[]): string {
  const others = parts.filter((part) => part.kind !== "text" && !isControlPart(part)).map(describePart);
  return [textOfParts(parts.filter(({ kind }) => kind === "text")), ...others].filter((line) => line !== "").join("\n");
}

function describePart(part: Part): string {
  if (part.kind === "artifact") return `[file ${String(part.name)}]`;
  return JSON.stringify(part.kind === "data" ? part.data : part);
}

export type Content = { readonly name: string; readonly parts: Part[] };

/** Returns undefined if neither the row nor the request's message has it any longer. */
export async function readContent(context: RequestContext, request: RequestRow): Promise<Content | undefined> {
  const { unsent, content = unsent, route, messageId, erasedAt } = request;
  if (erasedAt !== undefined) return undefined;
  // The parts were validated when the request was created.
  if (content !== undefined) return content as Content;
  if (route === undefined) return undefined;
  const position = positionOf(context, request, route);
  const seq = request.seq ?? (await findMessage(context, { ...position, after: 0 }, storedIdOf(request)));
  const entry = seq === undefined ? undefined : await leaderGet(context.store, position.stream, seq);
  const read = entry && readDelivery(entry.subject, entry.data);
  if (read?.ok !== true || read.delivery.message.id !== messageId) return undefined;
  const { from, parts } = read.delivery.message;
  return { name: from.name, parts: parts.filter((part) => !isControlPart(part)) };
}
