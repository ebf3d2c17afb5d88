/** What is stored about a pool's items (§13.5). Times are in epoch milliseconds. */
import { z } from "zod";
import { canonicalJson } from "../core/contract/canonical.ts";
import { count } from "../endpoints/contract/schema/documents.ts";
import { Correlation, copyCorrelation } from "../endpoints/contract/wire/envelope.ts";
import { AcceptanceFact } from "../actions/contract/facts.ts";
import { GoalOutcome, MAX_GOAL_BYTES } from "../actions/contract/goal.ts";
import { ItemTarget } from "./contract/commands.ts";

/** Maximum size of a stored item: a full submission and the fields around it. */
export const MAX_ITEM_BYTES = MAX_GOAL_BYTES + 4096;

/**
 * Fields that every record of an item copies from its acceptance fact, so that finishing it need not read the fact.
 * `sourceSeq` is the submission's stream sequence.
 */
const Origin = z.object({
  v: z.literal(1),
  fingerprint: z.string(),
  sourceSeq: count,
  acceptedAt: count,
  correlation: Correlation.optional(),
});

/** The fields of a queued item that leasing needs. Its request was validated when it was accepted. */
export const PoolItem = Origin.extend({
  /** When the item expires if it is still unfinished. No lease extends past this time. */
  workExpiry: count,
  target: ItemTarget.optional(),
  request: z.object({
    args: z.unknown().optional(),
    correlation: Correlation.optional(),
  }),
}).transform((item) => ({ ...item, correlation: copyCorrelation(item.request.correlation) }));
export type PoolItem = z.infer<typeof PoolItem>;
export type ItemOrigin = Omit<z.input<typeof PoolItem>, "request">;

export function originOf(fact: AcceptanceFact): ItemOrigin {
  const { fingerprint, sourceSeq, ts, workExpiry = 0, request, target } = fact;
  return {
    v: 1,
    fingerprint,
    sourceSeq,
    acceptedAt: ts,
    workExpiry,
    correlation: copyCorrelation(request.correlation),
    ...(target && { target: ItemTarget.parse(target) }),
  };
}

/** Uses canonical JSON, so that a repair after a crash writes the same bytes. */
export function encodeItem(fact: AcceptanceFact): Uint8Array {
  // The request already has the trace context.
  const { correlation: _, ...origin } = originOf(fact);
  return Buffer.from(canonicalJson({ ...origin, id: fact.id, caller: fact.caller, request: fact.request }));
}

/** `fencingToken` counts the item's leases. It is 0, and there is no worker, if the item ended without a lease. */
const leaseFields = { fencingToken: count, worker: AcceptanceFact.shape.caller.optional() };

/** An item's latest lease. */
export const LeaseRow = Origin.extend({
  ...leaseFields,
  workExpiry: count,
  target: ItemTarget.optional(),
  leaseDeadline: count,
  /** Lets any provisioner acknowledge the delivery. Workers never see it. */
  ackSubject: z.string().optional(),
  /** The key of the `lease` call that it was granted to. */
  callKey: z.string().optional(),
});
export type LeaseRow = z.infer<typeof LeaseRow>;

/** The items that were delivered for one `lease` call. The broker removes the row after the pool's `leaseMs`. */
export const LeaseCallRow = z.object({
  v: z.literal(1),
  items: z.array(z.object({ item: z.string(), ackSubject: z.string() })),
});
export type LeaseCallRow = z.infer<typeof LeaseCallRow>;

/** An item's result. `worker` is present only if a worker committed it. */
export const WorkFact = Origin.extend({ ...GoalOutcome.shape, ...leaseFields, ts: count });
export type WorkFact = z.infer<typeof WorkFact>;

/** The keys of submissions that have been promised a slot in a pool, and may not be in its queue yet. */
export const ReservationsRow = z.object({ v: z.literal(1), keys: z.array(z.string()) });
