/**
 * Computes every change to a gate, the row that says whether a lifecycle or instance may get credentials (§13.1). An
 * operation freezes the gate, which stops new credentials, does its work, and then opens or retires the gate. A new
 * gate starts frozen by its activation, the operation that creates the lifecycle.
 *
 * Invariants
 * 1. A transition that `GATE_EDGES` does not allow for the operation is rejected before any write.
 * 2. Only the operation that froze a gate can change it. The one exception: a retirement may replace an activation that
 *    never opened the gate, because no credential was handed out.
 * 3. `generation` counts how often the gate has opened.
 * 4. A retired gate records its retiring operation, and only that operation gets `done` on a retry.
 */
import type { GateOperation, GateRow, OperationKind } from "./ledger.ts";

type GateState = GateRow["state"];

/** Allowed transitions by operation. `absent` means that the gate does not exist yet. */
const GATE_EDGES: readonly {
  readonly from: GateState | "absent";
  readonly to: GateState;
  readonly kinds: readonly OperationKind[];
}[] = [
  { from: "absent", to: "frozen", kinds: ["activation"] },
  { from: "open", to: "frozen", kinds: ["takeover", "registration", "retirement"] },
  // Replaces an activation that crashed before opening the gate.
  { from: "frozen", to: "frozen", kinds: ["retirement"] },
  { from: "frozen", to: "open", kinds: ["activation", "takeover", "registration"] },
  { from: "frozen", to: "retired", kinds: ["activation", "retirement"] },
];

export function gateMayMove(from: GateState | "absent", to: GateState, kind: OperationKind): boolean {
  return GATE_EDGES.some((edge) => edge.from === from && edge.to === to && edge.kinds.includes(kind));
}

export type GateStep = { readonly to: GateState; readonly op: GateOperation };

export type GateMove =
  /** Write this row with compare-and-set. */
  | { readonly kind: "move"; readonly row: GateRow }
  /** The transition has already been applied. */
  | { readonly kind: "done" }
  /** This operation may not make the transition. */
  | { readonly kind: "refused" };

/** Computes the next gate row. For an instance gate, pass only the common fields. */
export function stepGate(gate: GateRow | undefined, { to, op }: GateStep): GateMove {
  const owningOp = gate === undefined || gate.state === "open" ? undefined : gate.op;
  const isOwningOp = owningOp?.opId === op.opId && owningOp.kind === op.kind;
  const from = gate?.state ?? "absent";
  const generation = gate?.generation ?? 0;
  // Detect a retry. An open gate does not record who opened it, so opening it again is `done` for any operation.
  if (from === to && (from === "open" ? generation > 0 : isOwningOp)) return { kind: "done" };
  const neverOpened = owningOp?.kind === "activation" && generation === 0;
  // Invariant 2: the operation that froze the gate may open or retire it. Another operation may only freeze it again
  // for itself, and only if the gate has never opened.
  const isAllowed = from === "frozen" ? isOwningOp !== (to === "frozen") && (isOwningOp || neverOpened) : true;
  if (!isAllowed || !gateMayMove(from, to, op.kind)) return { kind: "refused" };
  if (to === "open") return { kind: "move", row: { state: to, generation: generation + 1 } };
  return { kind: "move", row: { state: to, generation, op } };
}
