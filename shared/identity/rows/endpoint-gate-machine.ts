/**
 * Computes changes to an endpoint instance's gate, the row that says whether it may get credentials (§13.1). The rules
 * of `gate-machine.ts` apply. This gate also stores which process may serve (`processEpoch`) and the KV revision of its
 * registration. A step returns `move` (write this row), `done` (already applied) or `refused`.
 *
 * Invariants
 * 1. The epoch increases, by one, only when a takeover opens the gate. The gate records that takeover.
 * 2. An open gate's registration revision never decreases.
 */
import type { EndpointGateRow } from "./endpoints.ts";
import { stepGate } from "./gate-machine.ts";
import type { GateOperation, GateRow } from "./ledger.ts";

export type EndpointGateStep =
  | { readonly to: "frozen" | "retired"; readonly op: GateOperation }
  | {
      readonly to: "open";
      readonly opId: string;
      readonly processEpoch: number;
      readonly registrationRevision: number;
    };

export type EndpointGateMove =
  | { readonly kind: "move"; readonly row: EndpointGateRow }
  | { readonly kind: "done" }
  | { readonly kind: "refused" };

const DONE: EndpointGateMove = { kind: "done" };
const REFUSED: EndpointGateMove = { kind: "refused" };

export function stepEndpointGate(gate: EndpointGateRow, step: EndpointGateStep): EndpointGateMove {
  if (step.to === "open") return openGate(gate, step);
  const move = stepGate(baseGate(gate), step);
  return move.kind === "move" ? { kind: "move", row: { ...instanceFields(gate), ...move.row } } : move;
}

function openGate(gate: EndpointGateRow, step: Extract<EndpointGateStep, { to: "open" }>): EndpointGateMove {
  const { opId, processEpoch, registrationRevision } = step;
  if (gate.state === "open") {
    if (gate.processEpoch !== processEpoch) return REFUSED;
    // Already open at this epoch, so only record a newer revision. A delayed or repeated step may carry an older one.
    if (gate.registrationRevision >= registrationRevision) return DONE;
    return { kind: "move", row: { ...gate, registrationRevision } };
  }
  // Only the operation that froze the gate may open it.
  if (gate.op.opId !== opId) return REFUSED;
  const isTakeover = gate.op.kind === "takeover";
  if (processEpoch !== gate.processEpoch + (isTakeover ? 1 : 0)) return REFUSED;
  const move = stepGate(baseGate(gate), { to: "open", op: gate.op });
  if (move.kind !== "move") return move;
  const row = { ...instanceFields(gate), ...move.row, processEpoch, registrationRevision };
  return { kind: "move", row: isTakeover ? { ...row, lastTakeoverOpId: opId } : row };
}

function baseGate({ state, generation, ...rest }: EndpointGateRow): GateRow {
  return state === "open" || !("op" in rest) ? { state: "open", generation } : { state, generation, op: rest.op };
}

function instanceFields(gate: EndpointGateRow) {
  const { processEpoch, registrationRevision, nameAuthorityRevision, principal, lastTakeoverOpId } = gate;
  return {
    processEpoch,
    registrationRevision,
    nameAuthorityRevision,
    principal,
    ...(lastTakeoverOpId === undefined ? {} : { lastTakeoverOpId }),
    ...(gate.authorityFamily === undefined ? {} : { authorityFamily: gate.authorityFamily }),
  };
}
