/**
 * The span of a request. Its id and the sampler's decision are stored with the new row, so whichever process ends the
 * request records it, and the recipient's spans have one parent after any restart or move.
 */
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { GenAi, SpanAttribute } from "../../../shared/core/contract/span-attributes.ts";
import { activeTracer } from "../../../shared/core/tracing/tracer.ts";
import { shortDigest } from "../../../shared/requests/contract/requests.ts";
import { type RequestRow, requesterOf } from "../../../shared/requests/rows.ts";

/** Call before the row is first written. */
export function withSpan(request: RequestRow): RequestRow {
  const tracer = activeTracer();
  return tracer === undefined ? request : { ...request, span: tracer.begin(request.traceparent) };
}

/** The parent of the spans of the work that is done for the request. */
export const traceparentFor = ({ span, traceparent }: RequestRow): string | undefined => span ?? traceparent;

/** Call once the end is stored. */
export function recordRequestSpan(space: string, request: RequestRow): void {
  const { id, messageId, sender, to, agent, conversation, moves, span, traceparent, createdAt, end } = request;
  if (span === undefined || end === undefined) return;
  activeTracer()?.record({
    name: `request ${"role" in to ? to.role : to.agent.split(".").at(-1)}`,
    kind: "server",
    traceparent: span,
    parent: traceparent,
    startedAt: createdAt,
    endedAt: end.at,
    attributes: {
      [SpanAttribute.Space]: space,
      [SpanAttribute.RequestId]: id,
      [SpanAttribute.Caller]: dotForm(sender),
      [SpanAttribute.Requester]: requesterOf(request).id,
      [SpanAttribute.Role]: "role" in to ? to.role : undefined,
      [SpanAttribute.Moves]: moves,
      [SpanAttribute.Result]: end.state,
      [GenAi.AgentId]: agent,
      // A thread's name is the sender's text, and a message's id lets whoever knows it add children.
      [GenAi.ConversationId]: shortDigest(conversation ?? messageId),
    },
    errorCode: end.state === "failed" || end.state === "expired" ? end.state : undefined,
  });
}
