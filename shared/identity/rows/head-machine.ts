/**
 * State machine for lifecycle heads (§13.1). A head maps an alias (`owner.actor`) to its current lifecycle. Every head
 * write gets its row from here.
 *
 * Invariants
 * 1. A UID that has left `active` never becomes active again.
 * 2. A takeover increments the epoch, records its operation id and clears the root credential in one write. A takeover
 *    requested at another epoch is rejected.
 * 3. Only the operation recorded in a `retiring` head can free the alias.
 */
import type { GateOperation, HeadRow, OperationKind } from "./ledger.ts";

type HeadState = HeadRow["state"];

/**
 * Allowed transitions by operation. `retired` to `active` requires a new UID. The `stamp` and `begin` steps update an
 * active row without a transition.
 */
const HEAD_EDGES: readonly {
  readonly from: HeadState | "absent";
  readonly to: HeadState;
  readonly sameUid: boolean;
  readonly kind: OperationKind;
}[] = [
  { from: "absent", to: "active", sameUid: false, kind: "activation" },
  { from: "retired", to: "active", sameUid: false, kind: "activation" },
  { from: "active", to: "active", sameUid: true, kind: "takeover" },
  { from: "active", to: "retiring", sameUid: true, kind: "retirement" },
  { from: "retiring", to: "retired", sameUid: true, kind: "retirement" },
];

export function headMayMove(from: HeadState | "absent", to: HeadState, sameUid: boolean, kind: OperationKind): boolean {
  return HEAD_EDGES.some(
    (edge) => edge.from === from && edge.to === to && edge.sameUid === sameUid && edge.kind === kind,
  );
}

export type HeadStep =
  | {
      readonly kind: "activate";
      readonly owner: string;
      readonly actor: string;
      readonly lifecycleUid: string;
      readonly managerInstance: string;
    }
  /** Sets the root credential that bearer tokens must name. Its row must have been written while the gate was open. */
  | { readonly kind: "stamp"; readonly lifecycleUid: string; readonly credentialId: string }
  /** Advances the epoch when a daemon starts. No other process has to be evicted first. */
  | { readonly kind: "begin"; readonly lifecycleUid: string }
  /** Starts the epoch after `fromEpoch` and clears the root credential, so that older bearer tokens stop working. */
  | { readonly kind: "takeover"; readonly lifecycleUid: string; readonly opId: string; readonly fromEpoch: number }
  /** Starts retirement. From here on the lifecycle is no longer current. */
  | { readonly kind: "retire"; readonly lifecycleUid: string; readonly op: GateOperation }
  /** Completes retirement after disconnection and cleanup, so that a new lifecycle can use the alias. */
  | { readonly kind: "free"; readonly lifecycleUid: string; readonly op: GateOperation };

export type HeadMove =
  /** Write this row with compare-and-set. */
  | { readonly kind: "move"; readonly row: HeadRow }
  /** The step has already been applied. */
  | { readonly kind: "done" }
  | { readonly kind: "refused" };

const DONE: HeadMove = { kind: "done" };
const REFUSED: HeadMove = { kind: "refused" };

export function stepHead(head: HeadRow | undefined, step: HeadStep): HeadMove {
  const sameUid = head?.lifecycleUid === step.lifecycleUid;
  if (step.kind === "activate") return activate(head, step, sameUid);
  if (head === undefined || !sameUid) return REFUSED;
  switch (step.kind) {
    case "stamp":
      if (head.state !== "active") return REFUSED;
      if (head.currentCredentialId === step.credentialId) return DONE;
      return { kind: "move", row: { ...head, currentCredentialId: step.credentialId } };
    case "begin":
      if (head.state !== "active") return REFUSED;
      return { kind: "move", row: { ...head, processEpoch: head.processEpoch + 1 } };
    case "takeover":
      return takeOver(head, step);
    case "retire":
      if (head.state === "retiring") return head.op.opId === step.op.opId ? DONE : REFUSED;
      if (head.state !== "active" || !headMayMove("active", "retiring", true, step.op.kind)) return REFUSED;
      return { kind: "move", row: { ...head, state: "retiring", op: step.op } };
    case "free": {
      if (head.state === "retired") return DONE;
      if (head.state !== "retiring" || head.op.opId !== step.op.opId) return REFUSED;
      if (!headMayMove("retiring", "retired", true, step.op.kind)) return REFUSED;
      const { op: _, ...rest } = head;
      return { kind: "move", row: { ...rest, state: "retired" } };
    }
  }
}

function activate(
  head: HeadRow | undefined,
  { owner, actor, lifecycleUid, managerInstance }: Extract<HeadStep, { kind: "activate" }>,
  sameUid: boolean,
): HeadMove {
  if (sameUid && head?.state === "active") return DONE;
  if (!headMayMove(head?.state ?? "absent", "active", sameUid, "activation")) return REFUSED;
  return { kind: "move", row: { owner, actor, lifecycleUid, managerInstance, processEpoch: 1, state: "active" } };
}

function takeOver(head: HeadRow, { opId, fromEpoch }: Extract<HeadStep, { kind: "takeover" }>): HeadMove {
  if (head.lastTakeoverOpId === opId && head.processEpoch === fromEpoch + 1) return DONE;
  if (head.state !== "active" || head.processEpoch !== fromEpoch) return REFUSED;
  if (!headMayMove("active", "active", true, "takeover")) return REFUSED;
  const { currentCredentialId: _, ...rest } = head;
  return { kind: "move", row: { ...rest, processEpoch: fromEpoch + 1, lastTakeoverOpId: opId } };
}
