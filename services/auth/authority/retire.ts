/**
 * Retires an actor's lifecycle (§13.1): denies new credentials, closes connections, deletes the lifecycle's resources,
 * then frees the actor's name. Any process can resume an interrupted retirement.
 *
 * Invariants
 * 1. A lifecycle has one retirement operation ID, and a process runs only one attempt at it at a time.
 * 2. The name is freed only after cleanup, which starts only once nothing is connected.
 * 3. Disconnection is confirmed, never inferred from elapsed time. The check starts after the last credential is
 *    revoked and after any login then in progress has finished.
 * 4. A lifecycle whose gate never opened has had no connections and needs no such check.
 */
import type { PrincipalConnections } from "../../../shared/core/broker/cluster/principal-connections.ts";
import { type ActivationRequest, activate } from "../../../shared/identity/server/lifecycle/activation.ts";
import { readGate, readHead } from "../../../shared/identity/server/transitions.ts";
import {
  type StartedRetirement,
  beginRetirement,
  completeRetirement,
  managedRetirementOpId,
} from "../../../shared/identity/server/lifecycle/retirement.ts";
import { hostedInstances } from "./disconnect.ts";
import { CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "./dependencies.ts";
import { reopenAbandonedGate } from "./reconcile.ts";
import { delegatedConnections } from "../../../shared/delegation/server/delegations.ts";

/**
 * Retirement needs a head, which a lifecycle that was never activated lacks. This creates one by starting an activation
 * and aborting it before the gate opens. Once the head is retired, a late sign-in cannot activate the lifecycle.
 */
export async function activateForRetirement(deps: AuthorityDeps, request: ActivationRequest): Promise<void> {
  const head = await readHead(deps.ledger, request.principal);
  // Nothing to do if this lifecycle already has a head, or another lifecycle is using the name.
  if (head !== undefined && (head.value.state !== "retired" || head.value.lifecycleUid === request.uid)) return;
  const abortError = notExecuted(
    ErrorCode.Cancelled,
    "activation was stopped so that the lifecycle can be retired",
    "no action is needed",
  );
  await activate(deps.ledger, request, () => Promise.reject(abortError)).catch((error: unknown) => {
    if (error !== abortError) throw error;
  });
}

/** Freezes the gate and revokes all credentials. Returns `undefined` if the lifecycle never started or is retired. */
export async function startActorRetirement(
  deps: AuthorityDeps,
  who: Principal,
  uid: string,
): Promise<StartedRetirement | undefined> {
  await reopenAbandonedGate(deps, who, uid);
  return retryLedgerConflicts(deps, async () => {
    const head = await readHead(deps.ledger, who);
    if (head === undefined || head.value.lifecycleUid !== uid || head.value.state === "retired") return undefined;
    return beginRetirement(deps.ledger, who, managedRetirementOpId(uid), uid);
  });
}

/**
 * Closes the connections of a lifecycle whose gate is frozen, including those of the endpoint instances that it hosts,
 * its attach sessions and its handles. Reports any connections that remain.
 */
export async function disconnectLifecycle(
  deps: AuthorityDeps,
  who: Principal,
  uid: string,
): Promise<PrincipalConnections> {
  // `generation` counts how often the gate has opened. If it never has, no credential was issued.
  const gate = await readGate(deps.ledger, uid);
  if (gate?.value.generation === 0) return { kind: "none" };
  const holders = [who, ...(await hostedInstances(deps, uid)), ...(await delegatedConnections(deps.ledger, uid))];
  const results = await Promise.all(holders.map((holder) => deps.evictAndVerify(holder)));
  return results.find(({ kind }) => kind !== "none") ?? { kind: "none" };
}

/** Runs the whole retirement. Throws until it has confirmed that the actor is disconnected. */
export async function finishActorRetirement(deps: AuthorityDeps, who: Principal, uid: string): Promise<void> {
  await deps.lifecycleQueue(uid, () => finishOnce(deps, who, uid));
}

async function finishOnce(deps: AuthorityDeps, who: Principal, uid: string): Promise<void> {
  // Deny new connections first, or the check below would prove nothing.
  const retirement = await startActorRetirement(deps, who, uid);
  if (retirement !== undefined) await disconnectAndComplete(deps, who, uid, retirement.opId);
}

/** Like `finishActorRetirement`, after `startActorRetirement` has returned `opId`. */
export function finishStartedRetirement(deps: AuthorityDeps, who: Principal, uid: string, opId: string): Promise<void> {
  return deps.lifecycleQueue(uid, async () => {
    const head = (await readHead(deps.ledger, who))?.value;
    // Another attempt may have finished it, and the name may have a new holder.
    if (head?.lifecycleUid === uid && head.state !== "retired") await disconnectAndComplete(deps, who, uid, opId);
  });
}

async function disconnectAndComplete(deps: AuthorityDeps, who: Principal, uid: string, opId: string): Promise<void> {
  assertDisconnected(await disconnectLifecycle(deps, who, uid), who, deps.now());
  await complete(deps, who, uid, opId);
}

/** `remains` explains why the retirement is unfinished. */
export type RetirementProgress = {
  /** `undefined` if the lifecycle never started or was already retired. */
  readonly opId: string | undefined;
  readonly connections: PrincipalConnections;
  readonly remains?: string;
};

/** Retires as far as is possible now and reports the progress. New connections stay denied either way. */
export async function tryActorRetirement(
  deps: AuthorityDeps,
  who: Principal,
  uid: string,
): Promise<RetirementProgress> {
  return deps.lifecycleQueue(uid, async () => {
    const retirement = await startActorRetirement(deps, who, uid);
    if (retirement === undefined) return { opId: undefined, connections: { kind: "none" } };
    const { opId } = retirement;
    const connections = await disconnectLifecycle(deps, who, uid);
    try {
      assertDisconnected(connections, who, deps.now());
      await complete(deps, who, uid, opId);
      return { opId, connections };
    } catch (error) {
      if (!(error instanceof CotalError)) throw error;
      return { opId, connections, remains: error.message };
    }
  });
}

async function complete(deps: AuthorityDeps, who: Principal, uid: string, opId: string): Promise<void> {
  // Each stream's last sequence, which the ledger records with the retirement.
  const streams = await deps.frontiers();
  await retryLedgerConflicts(deps, () =>
    completeRetirement(
      deps.ledger,
      who,
      uid,
      opId,
      streams,
      () => deps.removeResources(who, uid),
      deps.settleObligation,
      deps.withdrawPoolItems,
    ),
  );
}

export function assertDisconnected(found: PrincipalConnections, who: Principal, now: number): void {
  if (found.kind === "none") return;
  if (found.kind === "unknown") {
    throw notExecuted(
      found.code,
      `cannot determine whether ${dotForm(who)} is still connected: ${found.why}`,
      found.next,
    );
  }
  // This time is only a hint for the operator. Reaching it does not free the name.
  const expiresAt = new Date(now + MAX_BEARER_SECONDS * 1000).toISOString();
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${dotForm(who)} is still connected: ${found.count} connection${found.count === 1 ? "" : "s"}`,
    `try again after it disconnects or its last bearer expires (by ${expiresAt}); a running delivery service disconnects it immediately`,
  );
}
