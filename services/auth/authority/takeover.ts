/**
 * Takes over an actor's lifecycle: revokes its credentials and connections but keeps its grant (§13.1).
 *
 * Invariant: takeovers and retirements of one lifecycle never overlap. A queue ensures this within a process, and the
 * gate between processes.
 */
import { takeOver, takeoverOpId } from "../ledger/takeover.ts";
import { stageTakeover } from "../ledger/takeover-stage.ts";
import { readGate, readHead } from "../../../shared/identity/server/transitions.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { NOT_ACTIVE_DETAIL } from "../../../shared/identity/contract/shapes.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { assertDisconnected, disconnectLifecycle } from "./retire.ts";

/**
 * Ends `epoch` (by default the current one) and returns the new epoch. Throws if the old epoch's connections are not
 * yet confirmed closed.
 */
export async function takeOverActor(
  deps: AuthorityDeps,
  who: Principal,
  uid: string,
  epoch: number | undefined,
): Promise<number> {
  return deps.lifecycleQueue(uid, async () => {
    const head = await readHead(deps.ledger, who);
    if (head?.value.state !== "active" || head.value.lifecycleUid !== uid) {
      throw new CotalError(ErrorCode.FailedPrecondition, `${dotForm(who)} is not active under ${uid}`, {
        outcome: Outcome.NotExecuted,
        next: "try again with the lifecycle shown by cotal actor list",
        details: [{ kind: NOT_ACTIVE_DETAIL }],
      });
    }
    const fromEpoch = epoch ?? head.value.processEpoch;
    const takeover = { principal: who, uid, opId: takeoverOpId(uid, fromEpoch), fromEpoch };
    // Record which process runs the takeover, so that a crash can be detected. Not needed once the epoch has ended.
    if (head.value.processEpoch === fromEpoch) await stageTakeover(deps.ledger, takeover, deps.executor());
    return takeOver(deps.ledger, takeover, async () => {
      assertDisconnected(await disconnectLifecycle(deps, who, uid), who, deps.now());
    });
  });
}

/** Completes a takeover that holds the lifecycle's gate, if there is one. Throws as `takeOverActor` does. */
export async function finishTakeover(deps: AuthorityDeps, who: Principal, uid: string): Promise<void> {
  const epoch = await unfinishedTakeover(deps, who, uid);
  if (epoch !== undefined) await takeOverActor(deps, who, uid, epoch);
}

/** If a takeover holds the lifecycle's gate, returns the epoch that it ends. */
export async function unfinishedTakeover(
  deps: AuthorityDeps,
  who: Principal,
  uid: string,
): Promise<number | undefined> {
  const gate = (await readGate(deps.ledger, uid))?.value;
  if (gate?.state !== "frozen" || gate.op.kind !== "takeover") return undefined;
  const current = (await readHead(deps.ledger, who))?.value.processEpoch ?? 1;
  // It may have stopped before or after it advanced the epoch.
  return [current, current - 1].find((one) => takeoverOpId(uid, one) === gate.op.opId);
}
