/**
 * Retires a lifecycle in two phases (§13.1). The caller closes its connections in between.
 *
 * `beginRetirement` freezes the gate, which durably records the intent, marks the head `retiring`, and revokes the
 * lifecycle's credentials. It returns their IDs, because a broker without the auth callout must be told to reject them.
 *
 * `completeRetirement` repeats the revocation, settles pending work (`obligations.ts`), withdraws pool items, records
 * the stream positions, runs `cleanUp`, then retires the gate and the head.
 *
 * Invariants
 * 1. The alias is free only once the head is `retired`, which implies that cleanup is done.
 * 2. Both phases are idempotent under the same operation ID. Other operations are rejected.
 * 3. A gate frozen for retirement never reopens.
 * 4. Credentials are scanned after the freeze. One recorded later fails its compare-and-set on the gate and is never
 *    handed out.
 */
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import { stepGate } from "../../rows/gate-machine.ts";
import { stepHead } from "../../rows/head-machine.ts";
import { FrontierRow, type GateRow, ledgerKey } from "../../rows/ledger.ts";
import { revokeFamily } from "../credentials/family.ts";
import { type Settle, type WithdrawAccepted, drainObligations, failOnUnsettledObligation } from "./obligations.ts";
import { requireHeadTransition, describeGate, moveGate, moveHead, readGate, readHead } from "../transitions.ts";
import { operationStore } from "../operation-store.ts";
import { readReservation } from "./reservation.ts";
import { type LedgerStore, createOrRead } from "../store.ts";

export type StartedRetirement = {
  readonly uid: string;
  readonly opId: string;
  /** IDs of the revoked credentials. In a static space they are NATS user nkeys. */
  readonly users: readonly string[];
};

/**
 * The operation ID that all callers use to retire a lifecycle in a space with sign-in (§13.1). Static spaces generate
 * an ID instead, because the trust program takes part in their retirements.
 */
export const managedRetirementOpId = (lifecycleUid: string): string => `retire-${lifecycleUid}`;

/**
 * The first phase. Throws `not-found` if the alias is unknown or retired. If `expectedUid` is given and is not the
 * current lifecycle, throws `conflict`, so that a delayed request cannot retire a successor (§13.1). If a retirement
 * has already begun, this resumes it and returns its operation ID in place of `newOpId`.
 */
export async function beginRetirement(
  store: LedgerStore,
  principal: Principal,
  newOpId: string,
  expectedUid?: string,
): Promise<StartedRetirement> {
  const head = await readHead(store, principal);
  if (head === undefined || head.value.state === "retired") {
    throw notExecuted(ErrorCode.NotFound, `${dotForm(principal)} is not active`, "check the name with cotal who");
  }
  const { lifecycleUid: uid } = head.value;
  if (expectedUid !== undefined && expectedUid !== uid) {
    throw new CotalError(ErrorCode.Conflict, `${dotForm(principal)} now has a different lifecycle`, {
      outcome: Outcome.NotExecuted,
      next: "no action is needed; the requested lifecycle is no longer active",
    });
  }
  await readReservation(store, uid); // Only a check: throws if the UID is reserved for a service.
  const opId = await freeze(store, uid, newOpId);
  const op = { opId, kind: "retirement" } as const;
  requireHeadTransition(await moveHead(store, principal, { kind: "retire", lifecycleUid: uid, op }), principal);
  const family = await revokeFamily(store, uid);
  return { uid, opId, users: family.map(({ credentialId }) => credentialId) };
}

/** Returns `opId`, or the ID of the retirement that has already frozen the gate. */
async function freeze(store: LedgerStore, uid: string, opId: string): Promise<string> {
  const frozen = await moveGate(store, uid, { to: "frozen", op: { opId, kind: "retirement" } });
  if (frozen.kind !== "refused") return opId;
  const gate = frozen.now?.value;
  if (gate === undefined) throw new CotalError(ErrorCode.FailedPrecondition, `lifecycle ${uid} has no issuance gate`);
  if (gate.state !== "open" && gate.op.kind === "retirement") return gate.op.opId;
  throw gateHeld(uid, gate);
}

function gateHeld(uid: string, gate: GateRow | undefined): CotalError {
  return new CotalError(ErrorCode.Conflict, `the gate of ${uid} is ${describeGate(gate)}`, {
    outcome: Outcome.NotExecuted,
    next: "let that operation finish, or rerun the command that started it",
  });
}

/**
 * The second phase. Call it once the broker rejects the credentials and their connections are closed. Without `settle`,
 * unfinished work for the actor (an obligation) fails the retirement. `streams` has each stream's last sequence.
 */
export async function completeRetirement(
  store: LedgerStore,
  principal: Principal,
  uid: string,
  opId: string,
  streams: Readonly<Record<string, number>>,
  cleanUp: () => Promise<void>,
  settle: Settle = failOnUnsettledObligation,
  withdraw?: WithdrawAccepted,
): Promise<void> {
  const op = { opId, kind: "retirement" } as const;
  // The gate never reopens, and both rows are changed by compare-and-set, so each is read only once.
  const rows = operationStore(store);
  const [head, gate] = await Promise.all([readHead(rows, principal), readGate(rows, uid)]);
  const retireHeadStep = { kind: "free", lifecycleUid: uid, op } as const;
  const retireGateStep = { to: "retired", op } as const;
  // Before any write, check that this operation may retire both the gate and the head, or already has.
  if (
    head === undefined ||
    stepHead(head.value, retireHeadStep).kind === "refused" ||
    stepGate(gate?.value, retireGateStep).kind === "refused"
  ) {
    throw notExecuted(ErrorCode.FailedPrecondition, `${dotForm(principal)} is not being retired by this operation`);
  }
  // A mint that raced with the freeze may have crashed before revoking its row. Its credential was never handed out.
  await revokeFamily(rows, uid);
  // Settle the work that endpoints accepted for the actor before recording the final stream positions (§13.8).
  const retiringHead = { key: ledgerKey.head(principal), revision: head.revision };
  const accepted = await drainObligations(store, uid, retiringHead, settle);
  await withdraw?.(accepted);
  await createOrRead(store, "records", ledgerKey.frontier(uid), FrontierRow, { lifecycleUid: uid, opId, streams });
  await cleanUp();
  // Retire the gate first: retiring the head frees the alias, after which this operation could not be resumed.
  const closed = await moveGate(rows, uid, retireGateStep);
  if (closed.kind === "refused") throw gateHeld(uid, closed.now?.value);
  requireHeadTransition(await moveHead(rows, principal, retireHeadStep), principal);
}
