/**
 * Tells cheaply whether anything has happened to a request that only waits, so that it need not be advanced. Such a request
 * is held for its caller's turn, which `fairness.ts` gives it, or it is in a queue or an inbox.
 */
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";
import { exists, holdsRole, senderExists } from "./lifecycles.ts";
import { LONG_SEARCH } from "./settle.ts";
import type { Waiting } from "./state.ts";

export async function keepsWaiting(context: RequestContext, waiting: Waiting): Promise<boolean> {
  const { to, heldFor, route, recipientUid, expiresAt } = waiting;
  if (Date.now() >= expiresAt || !(await senderExists(context, waiting))) return false;
  if (route === undefined) return heldFor !== undefined && mayStillGoTo(context, heldFor, to);
  if ("agent" in route && !(await exists(context, route.agent, recipientUid))) return false;
  const { seqs, searchedTo } = await context.replies(waiting);
  return seqs.length === 0 && searchedTo - waiting.after.dm < LONG_SEARCH;
}

/** A follow-up is held for the agent that has its conversation. */
async function mayStillGoTo(
  context: RequestContext,
  heldFor: RequestRow["to"],
  to: RequestRow["to"],
): Promise<boolean> {
  return "role" in heldFor || ("role" in to && (await holdsRole(context, heldFor.agent, to.role)));
}
