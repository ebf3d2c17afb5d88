/**
 * Runs before a retirement, to reopen a gate that a crashed takeover left frozen (§13.1). Otherwise the retirement
 * could never freeze the gate itself. A retried takeover does not need this, because it resumes where it stopped.
 *
 * Invariants
 * 1. A takeover records the IDs of two NATS connections of the process that runs it (`executor`). It counts as crashed
 *    only once the servers confirm that both are gone, however much time has passed.
 * 2. The gate is reopened under the takeover's operation ID, without advancing the epoch. Revoked credentials stay
 *    revoked. Their connections may still be open, so the retirement checks for those itself.
 * 3. A gate frozen by an activation or retirement is never opened here.
 */
import { describeGate, moveGate, readGate } from "../../../shared/identity/server/transitions.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { TakeoverStage, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { combineLiveness } from "./liveness.ts";
import type { AuthorityDeps } from "./dependencies.ts";

type Deps = Pick<AuthorityDeps, "ledger" | "connectionLiveness">;

/** Does nothing unless a takeover holds the gate. Throws `conflict` until its process is confirmed gone. */
export async function reopenAbandonedGate(deps: Deps, who: Principal, uid: string): Promise<void> {
  const gate = await readGate(deps.ledger, uid);
  if (gate?.value.state !== "frozen" || gate.value.op.kind !== "takeover") return;
  const { op } = gate.value;
  const takeoverRow = await readRow(deps.ledger, "auth", ledgerKey.takeoverStage(op.opId), TakeoverStage);
  const gateStatus = `the gate of ${dotForm(who)} is ${describeGate(gate.value)}`;
  const next = `let that operation finish: cotal actor rotate ${dotForm(who)}`;
  if (takeoverRow?.value.lifecycleUid !== uid) {
    throw notExecuted(ErrorCode.Conflict, `${gateStatus}, and the process running it was never recorded`, next);
  }
  // The IDs of the executor's two scanner connections (invariant 1).
  const { ledger, records } = takeoverRow.value.executor;
  const liveness = combineLiveness(
    ...(await Promise.all([deps.connectionLiveness(ledger), deps.connectionLiveness(records)])),
  );
  if (liveness.kind === "live")
    throw notExecuted(ErrorCode.Conflict, `${gateStatus}, and the process running it is alive`, next);
  if (liveness.kind === "unknown") {
    const detail = `the liveness of the process running it is unknown: ${liveness.why}`;
    throw notExecuted(ErrorCode.Conflict, `${gateStatus}, and ${detail}`, next);
  }
  // Another process may have resumed the takeover since the liveness check.
  const latest = await readRow(deps.ledger, "auth", ledgerKey.takeoverStage(op.opId), TakeoverStage);
  if (latest?.revision !== takeoverRow.revision)
    throw notExecuted(ErrorCode.Conflict, `${gateStatus}, which another process has resumed`, next);
  const opened = await moveGate(deps.ledger, uid, { to: "open", op });
  if (opened.kind === "refused") {
    throw notExecuted(ErrorCode.Conflict, `the gate of ${dotForm(who)} is ${describeGate(opened.now?.value)}`, next);
  }
}
