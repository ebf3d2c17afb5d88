/**
 * Stores what `transition.ts` makes of an event, and then carries out its effects. Events for one row that arrive together
 * share one write.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import type { Row } from "../../../shared/core/broker/storage/bucket.ts";
import { type RequestRow, requestKey } from "../../../shared/requests/rows.ts";
import { MAX_WRITE_ATTEMPTS, type RequestChange, type RequestContext, readRequest, writeRequest } from "./context.ts";
import { canAnnounceResult, carryOut } from "./effects.ts";
import { type RequestEvent, type Transition, transition } from "./transition.ts";

export type Changed = { readonly row: RequestRow; readonly isChanged: boolean };

/** Returns the row as it is afterwards. With `delayMs`, the write waits up to that long for the row's next event. */
export async function apply(
  context: RequestContext,
  request: RequestRow,
  event: RequestEvent,
  delayMs = 0,
): Promise<Changed> {
  const key = requestKey(request.sender, request.id);
  const mayCarryResult = "reply" in event && canAnnounceResult(context, request, event.reply);
  const { effects, ...changed } = await context.changes.add(key, { request, event }, delayMs);
  for (const effect of effects) await carryOut(context, changed.row, effect, mayCarryResult);
  return changed;
}

/** Stores changes of one row with one write, and returns the result of each. */
export function storeChanges(
  context: RequestContext,
  changes: readonly RequestChange[],
): Promise<(Transition & Changed)[]> {
  const [{ request: first }] = changes as [RequestChange];
  const applyTo = async (stored: Row<RequestRow> | undefined): Promise<(Transition & Changed)[]> => {
    let row = stored?.value;
    const results = changes.map(({ request, event }) => {
      // A later actor of the same name can have replaced the row.
      if (row?.messageId !== request.messageId) return { row: request, isChanged: false, effects: [] };
      const next = transition(row, event, Date.now());
      const isChanged = next.row !== row;
      ({ row } = next);
      return { ...next, isChanged };
    });
    if (row !== undefined && row !== stored?.value) await writeRequest(context, row, stored?.revision);
    return results;
  };
  return retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
    const remembered = context.rows.get(requestKey(first.sender, first.id));
    const results = remembered === undefined ? [] : await applyTo(remembered);
    // Only a write proves that the remembered row was current.
    if (results.some(({ isChanged }) => isChanged)) return results;
    return applyTo(await readRequest(context, first.sender, first.id));
  });
}
