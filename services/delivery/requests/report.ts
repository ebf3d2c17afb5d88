/** What the parties of a request are told about it. */
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { RequestReport } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { Reply } from "./replies.ts";
import { stateOf } from "./state.ts";
import { sumUsage } from "./usage.ts";

export function reportOf(request: RequestRow): RequestReport {
  const { id, to, thread = id, expiresAt, schema, agent, end, retriedAs } = request;
  const state = stateOf(request);
  return {
    id,
    state,
    to,
    thread,
    expiresAt,
    hasSchema: schema !== undefined,
    ...(agent !== undefined && state !== "waiting" && { agent }),
    ...(end !== undefined && { endedAt: end.at, conversationLost: end.conversationLost === true }),
    ...(end?.reason !== undefined && { reason: end.reason }),
    ...(retriedAs !== undefined && { retriedAs }),
  };
}

/** For the sender of a request that has ended. `tree` has the request and its descendants. */
export function resultOf(request: RequestRow, tree: readonly RequestRow[], reply?: Reply): RequestReport {
  const isShared = ({ end }: RequestRow): boolean => end?.sharedConversation === true;
  // A sender can know that about the agent that it has asked, but not about that agent's peers.
  const hasSharedPeer = !isShared(request) && tree.some(isShared);
  return {
    ...reportOf(request),
    usage: sumUsage(tree),
    ...(hasSharedPeer && { hasSharedPeer }),
    ...(reply !== undefined && { reply: { id: reply.message.id, parts: reply.message.parts } }),
  };
}

export const unknownRequest = (): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    "this actor has no such request",
    "use the actor that sent it; a result can be fetched for seven days",
  );
