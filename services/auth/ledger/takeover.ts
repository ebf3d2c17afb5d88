/**
 * A takeover revokes everything issued in a lifecycle's epoch and starts the next epoch under the same UID (§13.1).
 *
 * Steps: freeze the gate, revoke every credential, call `barrier`, write the new epoch and operation ID to the head in
 * one compare-and-set, then reopen the gate. New credentials can be recorded only after that. The caller supplies
 * `barrier`, which must confirm that the revoked credentials have no connections left.
 *
 * Invariants
 * 1. The epoch advances only when no old credential is usable or connected. Until then `barrier` throws and the gate
 *    stays frozen.
 * 2. Only one operation can end a given epoch. Any other is rejected, and reopens the gate if it had frozen it.
 * 3. Every step is idempotent under the same operation ID, from any process.
 */
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { stepHead } from "../../../shared/identity/rows/head-machine.ts";
import type { CredentialRow } from "../../../shared/identity/rows/ledger.ts";
import { revokeFamily } from "../../../shared/identity/server/credentials/family.ts";
import {
  requireHeadTransition,
  describeGate,
  moveGate,
  moveHead,
  readHead,
} from "../../../shared/identity/server/transitions.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";

export type Takeover = {
  readonly principal: Principal;
  readonly uid: string;
  readonly opId: string;
  /** The epoch to end, as read by the caller. */
  readonly fromEpoch: number;
};

/** The default operation ID, which all takeovers of one epoch share. */
export const takeoverOpId = (uid: string, fromEpoch: number): string => `takeover-${uid}-${fromEpoch}`;

/**
 * Returns the new epoch. Throws `failed-precondition` if the lifecycle is not current or another operation ended the
 * epoch, `conflict` while another operation holds the gate, and any error from `barrier`.
 */
export async function takeOver(
  store: LedgerStore,
  { principal, uid, opId, fromEpoch }: Takeover,
  barrier: (revoked: readonly CredentialRow[]) => Promise<void>,
): Promise<number> {
  // Called only because it throws for a UID under service custody (see `reservation.ts`).
  await readReservation(store, uid);
  const op = { opId, kind: "takeover" } as const;
  const step = { kind: "takeover", lifecycleUid: uid, opId, fromEpoch } as const;
  const head = await readHead(store, principal);
  // `stepHead` writes nothing. `refused`: throw. `move`: the epoch has yet to advance. `done`: only reopen the gate.
  const beforeFreeze = stepHead(head?.value, step);
  if (beforeFreeze.kind === "refused") requireHeadTransition({ kind: "refused", now: head }, principal);
  if (beforeFreeze.kind === "move") {
    const frozen = await moveGate(store, uid, { to: "frozen", op });
    if (frozen.kind === "refused") throw gateHeld(principal, describeGate(frozen.now?.value));
    const headAfterFreeze = await readHead(store, principal);
    const afterFreeze = stepHead(headAfterFreeze?.value, step);
    if (afterFreeze.kind === "refused") {
      // Another operation ended this epoch before the freeze, so only the freeze needs undoing.
      await moveGate(store, uid, { to: "open", op });
      requireHeadTransition({ kind: "refused", now: headAfterFreeze }, principal);
    }
    if (afterFreeze.kind === "move") {
      await barrier(await revokeFamily(store, uid));
      requireHeadTransition(await moveHead(store, principal, step), principal);
    }
  }
  const opened = await moveGate(store, uid, { to: "open", op });
  if (opened.kind === "refused") throw gateHeld(principal, describeGate(opened.now?.value));
  return fromEpoch + 1;
}

function gateHeld(who: Principal, state: string): CotalError {
  return new CotalError(ErrorCode.Conflict, `the gate of ${dotForm(who)} is ${state}`, {
    outcome: Outcome.NotExecuted,
    next: "let that operation finish; cotal doctor shows how to resume it",
  });
}
