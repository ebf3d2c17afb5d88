/**
 * Recognises a cancellation that is the role's fault. An agent gives up on a peer that is missing, so without this only the
 * asking agent's requests would count as failed.
 */
import { ERASED } from "../../../shared/requests/contract/erased.ts";
import type { RequestEnd, RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";
import { holdersOf, isAvailable } from "./presence.ts";
import { phaseOf } from "./state.ts";

/** A holder may be restarting, and a client need not publish its presence. So a shorter wait for one proves nothing. */
const MIN_WAIT_MS = 30_000;

export async function isUnserved(context: RequestContext, request: RequestRow, end: RequestEnd): Promise<boolean> {
  const { to, createdAt, dueAt = createdAt } = request;
  // Without a ledger, a role's holders are unknown.
  if (end.state !== "cancelled" || end.reason === ERASED || "agent" in to || context.isOpen) return false;
  if (!["held", "routed", "stopped"].includes(phaseOf(request))) return false;
  const holders = await holdersOf(context, to.role);
  if (holders.length > 0 && end.at - dueAt < MIN_WAIT_MS) return false;
  for (const address of holders) if (await isAvailable(context, address)) return false;
  return true;
}
