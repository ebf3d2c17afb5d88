/** Finds what a request asked. */
import { leaderGet } from "../../../../shared/core/broker/storage/leader.ts";
import { readDelivery } from "../../../../shared/messaging/contract/message.ts";
import type { Part } from "../../../../shared/messaging/contract/parts.ts";
import { isControlPart } from "../../../../shared/requests/contract/status.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { findMessage, positionOf, storedIdOf } from "../position.ts";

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
