/** Starts the removal of late replies, and returns the handler of `request-erase`. */
import { type HandlerTable, handlersOf } from "../../../../shared/endpoints/server/serve.ts";
import { REQUEST_ERASURE_CLUSTER } from "../../../../shared/spaces/contract/erasure.ts";
import type { RequestContext } from "../context.ts";
import { eraseRequests } from "./command.ts";
import { removeLateReplies } from "./late-replies.ts";

export function startErasure(context: RequestContext, signal: AbortSignal): HandlerTable {
  removeLateReplies(context, signal);
  return handlersOf(REQUEST_ERASURE_CLUSTER, { "request-erase": (args) => eraseRequests(context, args) });
}
