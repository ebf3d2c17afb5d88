/**
 * Prunes the ledger rows of retired lifecycles: their credentials, the inputs of their operations, and the grants of
 * agents and runs. A person's revoked grant stays, because without it their next sign-in could enrol them again.
 *
 * Invariants
 * 1. Only a lifecycle whose gate is retired is pruned. Its gate, head, UID reservation and frontier are permanent
 *    (§13.1), and each of the first two is enough to reject its credentials.
 * 2. The row by which a sweep finds a lifecycle goes last, so the next sweep completes an interrupted one.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { removeEntry } from "../../../shared/core/broker/storage/remove.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import {
  IDENTITY_RETENTION_CLUSTER,
  type PruneIdentitiesAnswer,
  type PruneIdentitiesArgs,
} from "../../../shared/spaces/contract/retention.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { ActivationStage, CredentialRow, GateRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type LifecycleRef, RunGrantRow, runActor, runGrantKey } from "../../../shared/identity/rows/runs.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { takeoverOpId } from "../ledger/takeover.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { readWorkLimits, sweepUntilStopped } from "../../../shared/daemon/retention.ts";
import { restrictTo } from "./commands.ts";

const CONCURRENCY = 16;

type PruneDeps = AuthorityDeps & { readonly store: NatsConnection };

/** Sweeps while this process is the primary. Returns the handler with which the workflow host prunes. */
export function startPruning(deps: PruneDeps, onFault: (error: unknown) => void, stopping: AbortSignal): HandlerTable {
  const retentionSeconds = async () =>
    deps.isPrimary() ? (await readWorkLimits(deps.store, deps.space)).retentionSeconds : null;
  const sweep = (retentionMs: number) => sweepLifecycles(deps, deps.now() - retentionMs, stopping);
  void sweepUntilStopped({ retentionSeconds, sweep, onFault }, stopping);
  const forRun = restrictTo(deps, EndpointName.Workflow);
  return handlersOf(IDENTITY_RETENTION_CLUSTER, {
    "run-identity-prune": (args, { caller }) => forRun(caller, args.runId, () => pruneRunIdentities(deps, args)),
  });
}

/** Returns false, and removes nothing, unless the lifecycle was retired at or before `cutoff`. */
async function pruneLifecycle(deps: PruneDeps, lifecycle: LifecycleRef, cutoff: number): Promise<boolean> {
  const { store, ledger } = deps;
  const { uid } = lifecycle;
  const auth = bucketOf(deps, "auth");
  const remove = (key: string, { revision }: Row<unknown>) =>
    removeEntry(store, auth.stream, { subject: auth.subject(key), seq: revision });
  const gate = await auth.readIfValid(ledgerKey.gate(uid), GateRow);
  if (gate?.value.state !== "retired" || gate.timeMs > cutoff) return false;
  // Retiring the head is a retirement's last write. Until then it may be resumed, and needs these rows.
  const head = (await readHead(ledger, lifecycle))?.value;
  if (head?.lifecycleUid === uid && head.state !== "retired") return false;
  for await (const row of auth.scan(CredentialRow, { filter: ledgerKey.credsOf(uid), limit: 1, via: "leader" })) {
    // Revoking a handle reads the credentials that were obtained with it.
    if (row.value.sourceChain.every((source) => source === "root")) await remove(row.key, row);
  }
  const [agentKey, runKey] = [actorKey.actor(lifecycle), runGrantKey(lifecycle.actor)];
  const [agent, run] = await Promise.all([auth.readIfValid(agentKey, ActorRow), auth.readIfValid(runKey, RunGrantRow)]);
  if (agent?.value.lifecycleUid === uid && isRevokedAgent(agent.value)) await remove(agentKey, agent);
  if (run?.value.uid === uid && run.value.state === "revoked") await remove(runKey, run);
  for (let epoch = 1; head?.lifecycleUid === uid && epoch < head.processEpoch; epoch += 1) {
    await auth.prune(ledgerKey.takeoverStage(takeoverOpId(uid, epoch)));
  }
  await auth.prune(ledgerKey.stage(`enrol-${uid}`));
  return true;
}

const isRevokedAgent = ({ kind, state }: ActorRow): boolean => kind === "managed" && state === "revoked";

/** Prunes the lifecycles that were retired at or before `cutoff`. */
async function sweepLifecycles(deps: PruneDeps, cutoff: number, stopping: AbortSignal): Promise<void> {
  // A restore writes revoked agents' grants, but not the inputs of their activations.
  for (const filter of [ledgerKey.stage("*"), actorKey.allActors]) {
    let cursor: number | undefined;
    do {
      stopping.throwIfAborted();
      const page = await deps.ledgerPage("auth", filter, cursor);
      const old = page.rows.filter(({ timeMs }) => timeMs <= cutoff);
      await mapConcurrent(old, CONCURRENCY, async ({ value }) => {
        const [stage, grant] = [ActivationStage.safeParse(value).data, ActorRow.safeParse(value).data];
        const row = stage?.opId.startsWith("enrol-") ? stage : grant && isRevokedAgent(grant) && grant;
        if (row) await pruneLifecycle(deps, { owner: row.owner, actor: row.actor, uid: row.lifecycleUid }, cutoff);
      });
      cursor = old.length < page.rows.length ? undefined : page.cursor;
    } while (cursor !== undefined);
  }
}

/** Prunes a finished run's identity and its retired agents. It first waits for retirements that are under way. */
async function pruneRunIdentities(
  deps: PruneDeps,
  { runId, agents }: PruneIdentitiesArgs,
): Promise<PruneIdentitiesAnswer> {
  const prune = (lifecycle: LifecycleRef): Promise<boolean> =>
    deps.lifecycleQueue(lifecycle.uid, () => pruneLifecycle(deps, lifecycle, Infinity));
  const run = await bucketOf(deps, "auth").readIfValid(runGrantKey(runActor(runId)), RunGrantRow);
  if (run !== undefined) await prune(run.value);
  const names = await mapConcurrent(agents, CONCURRENCY, async (uid) => {
    const reserved = (await readReservation(deps.ledger, uid))?.value;
    return reserved !== undefined && (await prune({ ...reserved, uid })) ? [reserved.actor] : [];
  });
  return { agents: names.flat() };
}
