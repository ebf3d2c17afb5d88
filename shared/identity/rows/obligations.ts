/**
 * An obligation row stops an endpoint from accepting work for an actor that is being retired (§13.8). The row is first
 * created as `provisional`. Accepting the work makes it `accepted`, whereas retirement makes it `rejected`.
 *
 * Only one of the two succeeds. `decision` is the kind of work, and determines how:
 * - `self`: one KV write. A compare-and-set on this row decides.
 * - `epf`: a submission. The first decision stored in the fact stream (`epf`) wins, and this row copies it.
 *
 * Invariants
 * 1. The schema is strict.
 * 2. A row is never deleted. Only its state changes, following `OBLIGATION_EDGES`.
 * 3. An `accepted` row becomes `terminal` only when its work finishes. `rejected` and `terminal` are final.
 */
import { z } from "zod";
import { DIGEST, ID_TOKEN } from "../../core/contract/grammar.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";

const count = z.int().nonnegative().max(Number.MAX_SAFE_INTEGER);

const common = {
  v: z.literal(1),
  state: z.enum(["provisional", "accepted", "rejected", "terminal"]),
  /** Identifies the work. For a submission, it is the request's ID. */
  opId: z.string().regex(ID_TOKEN),
  /** KV revision of the target actor's head when this row was created. Absent if the work targets no actor. */
  mappingRevision: count.optional(),
  /** Revision of the endpoint's governance head, if a policy admitted the work. */
  policyRevision: count.optional(),
} as const;

export const ObligationRow = z.union([
  z.strictObject({
    ...common,
    decision: z.literal("epf"),
    /** Digest of the stored request. `sourceSeq` is its stream sequence. */
    fingerprint: z.string().regex(DIGEST),
    sourceSeq: count,
    /** Where accepted work is routed. */
    route: z.string().min(1).max(256),
  }),
  z.strictObject({
    ...common,
    decision: z.literal("self"),
    /** The record to write on acceptance: its key, expected revision (0 to create) and value. */
    commitKey: z.string().min(1).max(512),
    commitBaseRevision: count,
    commitValue: z.record(z.string(), z.unknown()),
    /** Canonical digest of `commitValue`. */
    commitDigest: z.string().regex(DIGEST),
  }),
]);
export type ObligationRow = z.infer<typeof ObligationRow>;
export type ObligationState = ObligationRow["state"];

const OBLIGATION_EDGES: readonly { readonly from: ObligationState | "absent"; readonly to: ObligationState }[] = [
  { from: "absent", to: "provisional" },
  { from: "provisional", to: "accepted" },
  { from: "provisional", to: "rejected" },
  { from: "accepted", to: "terminal" },
];

export function obligationMayMove(from: ObligationState | "absent", to: ObligationState): boolean {
  return OBLIGATION_EDGES.some((edge) => edge.from === from && edge.to === to);
}

/** Returns the immutable fields, which identify the obligation. */
export function obligationIdentity(row: ObligationRow): Omit<ObligationRow, "state"> {
  const { state: _, ...identity } = row;
  return identity;
}

/** `target` is a lifecycle UID, or `ep` for untargeted work. `owner`, `actor`, `uid` and `id` are the caller's. */
export type ObligationName = {
  readonly target: string;
  readonly endpoint: string;
  readonly owner: string;
  readonly actor: string;
  readonly uid: string;
  readonly id: string;
};

export const obligationKey = {
  of: (name: ObligationName): string => recordKey("oblig", name),
  ofTarget: (lifecycleUid: string): string => `oblig.${lifecycleUid}.>`,
} as const;
