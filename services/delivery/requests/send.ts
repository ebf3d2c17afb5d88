/**
 * Sends a request's message in its sender's name.
 *
 * The route is stored first, then the message, then the fact that it was sent. Whoever finds a route without that fact
 * searches for the message before sending it, because the broker detects a duplicate for only two minutes.
 */
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import type { Part } from "../../../shared/messaging/contract/parts.ts";
import { REQUEST_PART, type RequestPart, type RequestTarget } from "../../../shared/messaging/contract/requests.ts";
import type { RequestRow, ThreadRow } from "../../../shared/messaging/server/request-rows.ts";
import { type RequestContext, changeRequest } from "./context.ts";
import { exists, holdsRole } from "./lifecycles.ts";
import { findMessage, positionOf, storedIdOf } from "./position.ts";
import { SENDER_RETIRED, endRequest, removeFromRoleQueue } from "./settle.ts";

/** Does nothing if the message has been sent. */
export async function sendRequest(
  context: RequestContext,
  request: RequestRow,
  thread?: ThreadRow,
): Promise<RequestRow> {
  if (request.unsent === undefined) return request;
  // A request can wait in its thread until after its sender has been revoked.
  if (!(await exists(context, dotForm(request.sender), request.sender.uid))) {
    return endRequest(context, request, { state: "cancelled", at: Date.now(), reason: SENDER_RETIRED });
  }
  const chosen = await chooseRoute(context, request, thread);
  const routed = await changeRequest(context, request, ({ route }) => (route === undefined ? chosen : undefined));
  const { route, unsent, moves } = routed.row;
  if (route === undefined || unsent === undefined) return routed.row;

  const position = positionOf(context, routed.row, route);
  const msgId = storedIdOf(routed.row);
  let seq = routed.isChanged ? undefined : await findMessage(context, position, msgId);
  if (seq === undefined) {
    const payload = encodeJson(
      messageOf(context, routed.row, route, unsent, thread?.conversation ?? routed.row.conversation),
    );
    const writer = createWriter({ nc: await context.front() });
    ({ seq } = await writer.append(position.stream, position.filter, payload, { msgId }));
  }
  const { row } = await changeRequest(context, request, (current) =>
    current.moves === moves ? { ...markSent(current), seq } : undefined,
  );
  if (row.end?.state === "cancelled") await removeFromRoleQueue(context, { ...row, seq });
  return row;
}

export const markSent = ({ to, unsent, content = unsent }: RequestRow): Partial<RequestRow> => ({
  unsent: undefined,
  content: "role" in to ? content : undefined,
});

/** A follow-up to a role goes directly to the holder that has the conversation. */
async function chooseRoute(
  context: RequestContext,
  { to }: RequestRow,
  thread?: ThreadRow,
): Promise<Partial<RequestRow>> {
  const { agent, agentUid, conversation } = thread ?? {};
  const chosen = { route: to, conversation, previousAgent: agent };
  if (agent === undefined) return chosen;
  if (!(await exists(context, agent, agentUid))) return { ...chosen, isPreviousAgentGone: true };
  if ("agent" in to || thread?.isAgentAbsent === true) return chosen;
  const hasRole = await holdsRole(context, agent, to.role, agentUid);
  return hasRole ? { ...chosen, route: { agent }, recipientUid: agentUid } : chosen;
}

function messageOf(
  { space }: RequestContext,
  { id, messageId, createdAt, sender, thread, expiresAt, schema, previousAgent, traceparent }: RequestRow,
  route: RequestTarget,
  { name, parts }: NonNullable<RequestRow["unsent"]>,
  conversation = messageId,
): CotalMessage {
  const terms: RequestPart = {
    kind: REQUEST_PART,
    expiresAt,
    schema,
    conversation,
    isFollowUp: previousAgent !== undefined,
    traceparent,
  };
  return {
    id: messageId,
    ts: createdAt,
    space,
    from: { id: dotForm(sender), name },
    ...("role" in route ? { toService: route.role } : { to: route.agent }),
    parts: [...(parts as Part[]), terms],
    contextId: thread ?? id,
  };
}
