/**
 * Sends a request's message in its sender's name.
 *
 * The route is stored first, then the message, then the fact that it was sent. Whoever finds a route without that fact
 * searches for the message before sending it, because the broker detects a duplicate for only two minutes. That fact need
 * therefore not be stored at once, and can share the write of the recipient's `begin` (`quick-starts.ts`).
 */
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { fieldsOf } from "../../../shared/requests/contract/json-schema-fields.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import type { Part } from "../../../shared/messaging/contract/parts.ts";
import { REQUEST_PART, type RequestPart, type RequestTarget } from "../../../shared/requests/contract/requests.ts";
import { type RequestRow, type ThreadRow, requestKey } from "../../../shared/requests/rows.ts";
import { type Changed, apply } from "./apply.ts";
import type { RequestContext } from "./context.ts";
import { exists, holdsRole } from "./lifecycles.ts";
import { isAvailable, isOnline } from "./presence.ts";
import { findMessage, positionOf, storedIdOf } from "./position.ts";
import { QUICK_START_MS } from "./quick-starts.ts";
import { type Route, transition } from "./transition.ts";
import { traceparentFor } from "./tracing.ts";

/** Call it after `settle`. Does nothing if the message has been sent. */
export async function sendRequest(
  context: RequestContext,
  request: RequestRow,
  thread?: ThreadRow,
): Promise<RequestRow> {
  if (request.unsent === undefined) return request;
  const routed = await storeRoute(context, request, await chooseRoute(context, request, thread));
  return sendRouted(context, routed, thread);
}

/** Holds the request instead, if it has to wait for its caller's turn. */
async function storeRoute(context: RequestContext, request: RequestRow, chosen: Route): Promise<Changed> {
  const { fairness } = context;
  const limits = request.route === undefined ? await fairness.limitsOf(request.to) : undefined;
  if (limits === undefined) return apply(context, request, { kind: "routed", chosen, isReleased: false });
  // Holding it also releases what is due, because another process may have made room before it could see that this waits.
  return fairness.decideTurn(request, chosen.route, limits, (isDue) =>
    apply(
      context,
      request,
      isDue ? { kind: "routed", chosen, isReleased: true } : { kind: "held", route: chosen.route },
    ),
  );
}

/** `isChanged` says that the caller has just stored the route, so that nobody can have sent the message before. */
export async function sendRouted(
  context: RequestContext,
  { row: request, isChanged }: Changed,
  thread?: ThreadRow,
): Promise<RequestRow> {
  const { route, unsent, moves } = request;
  if (route === undefined || unsent === undefined) return request;

  const position = positionOf(context, request, route);
  const msgId = storedIdOf(request);
  const found = isChanged ? undefined : await findMessage(context, position, msgId);
  if (found !== undefined) return (await apply(context, request, { kind: "sent", moves, seq: found })).row;

  const conversation = thread?.conversation ?? request.conversation;
  const payload = encodeJson(messageOf(context, request, route, unsent, conversation));
  const writer = createWriter({ nc: await context.front() });
  const { seq } = await writer.append(position.stream, position.filter, payload, { msgId });
  const sent = { kind: "sent", moves, seq } as const;
  const { quickStarts, telemetry } = context;
  if (!quickStarts.has(route)) return (await apply(context, request, sent)).row;
  const forgetUnlessBegun = (): void => {
    const stored = context.rows.get(requestKey(request.sender, request.id));
    if (stored?.value.startedAt === undefined) quickStarts.forget(route);
  };
  apply(context, request, sent, QUICK_START_MS).then(forgetUnlessBegun, telemetry.onError);
  return transition(request, sent, Date.now()).row;
}

/** A follow-up to a role goes directly to the holder that has the conversation, unless any holder will do and that one is away. */
async function chooseRoute(context: RequestContext, request: RequestRow, thread?: ThreadRow): Promise<Route> {
  const { to, isThreadInherited } = request;
  const { agent, agentUid, conversation, conversationId, isConversationErased } = thread ?? {};
  const previous = { previousAgent: agent, previousAgentUid: agentUid, previousConversationId: conversationId };
  const isResumable = thread?.isAgentResumable;
  const chosen = {
    route: to,
    conversation,
    ...previous,
    isPreviousAgentResumable: isResumable,
    isPreviousAgentGone: isConversationErased,
  };
  if (agent === undefined) return chosen;
  if (!(await exists(context, agent, agentUid))) return { ...chosen, isPreviousAgentGone: true };
  if ("agent" in to || thread?.isAgentAbsent === true) return chosen;
  // The sender of such a child has asked for any holder, so it must not wait for this one.
  if (isThreadInherited === true && (thread?.isAgentPlainClient === true || !(await isAvailable(context, agent))))
    return chosen;
  if (isResumable === true && !(await isOnline(context, agent))) return chosen;
  const hasRole = await holdsRole(context, agent, to.role, agentUid);
  return hasRole ? { ...chosen, route: { agent }, recipientUid: agentUid, isResumable } : chosen;
}

function messageOf(
  { space }: RequestContext,
  request: RequestRow,
  route: RequestTarget,
  { name, parts }: NonNullable<RequestRow["unsent"]>,
  conversation = request.messageId,
): CotalMessage {
  const { id, messageId, createdAt, sender, thread, expiresAt, previousAgent, tracestate } = request;
  const { schema, jsonSchema, ownExpiresAt } = request;
  const terms: RequestPart = {
    kind: REQUEST_PART,
    expiresAt,
    ownExpiresAt,
    schema: jsonSchema === undefined ? schema : fieldsOf(jsonSchema),
    jsonSchema,
    conversation,
    isFollowUp: previousAgent !== undefined,
    isForOther: (request.requester ?? request.caller ?? request.ancestors) !== undefined || undefined,
    traceparent: traceparentFor(request),
    tracestate,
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
