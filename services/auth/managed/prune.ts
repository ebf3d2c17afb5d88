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
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { leaderEntries, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { removeEntry, removeSubject } from "../../../shared/core/broker/storage/remove.ts";
import { readReservation } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import {
  IDENTITY_RETENTION_CLUSTER,
  type PruneIdentitiesAnswer,
  type PruneIdentitiesArgs,
  RetentionCommand,
} from "../../../shared/spaces/contract/retention.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { ActivationStage, CredentialRow, GateRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type LifecycleRef, RunGrantRow, runActor, runGrantKey } from "../../../shared/identity/rows/runs.ts";
import type { PlaneDeps } from "../plane/dependencies.ts";
import { takeoverOpId } from "../../../shared/identity/server/lifecycle/takeover.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { readWorkLimits, sweepUntilStopped } from "../../../shared/daemon/retention.ts";
import { restrictTo } from "./commands.ts";

const CONCURRENCY = 16;

type PruneDeps = PlaneDeps & { readonly store: NatsConnection };

/** Sweeps while this process holds the authority plane. Returns the handler with which the workflow host prunes. */
export function startPruning(deps: PruneDeps, onFault: (error: unknown) => void, stopping: AbortSignal): HandlerTable {
  const retentionSeconds = async () =>
    deps.holdsPlane() ? (await readWorkLimits(deps.store, deps.space)).retentionSeconds : null;
  const sweep = (retentionMs: number) => sweepLifecycles(deps, deps.now() - retentionMs, stopping);
  void sweepUntilStopped({ retentionSeconds, sweep, onFault }, stopping);
  const forRun = restrictTo(deps, EndpointName.Workflow);
  return handlersOf(IDENTITY_RETENTION_CLUSTER, {
    [RetentionCommand.PruneIdentities]: (args, { caller }) =>
      forRun(caller, args.runId, () => pruneRunIdentities(deps, args)),
  });
}

function authBucket({ store, space }: PruneDeps) {
  const { auth } = spaceNames(space).bucket;
  const [stream, subject] = [bucketStream(auth), (key: string): string => kvKey(auth, key)];
  const read = async (key: string) => {
    const entry = await leaderLast(store, stream, subject(key));
    return entry && { ...entry, value: parseJson(entry.data) };
  };
  return { stream, subject, read };
}

/** Returns false, and removes nothing, unless the lifecycle was retired at or before `cutoff`. */
async function pruneLifecycle(deps: PruneDeps, lifecycle: LifecycleRef, cutoff: number): Promise<boolean> {
  const { store, ledger } = deps;
  const { uid } = lifecycle;
  const { stream, subject, read } = authBucket(deps);
  const gate = await read(ledgerKey.gate(uid));
  if (gate === undefined || gate.timeMs > cutoff || GateRow.safeParse(gate.value).data?.state !== "retired")
    return false;
  // Retiring the head is a retirement's last write. Until then it may be resumed, and needs these rows.
  const head = (await readHead(ledger, lifecycle))?.value;
  if (head?.lifecycleUid === uid && head.state !== "retired") return false;
  for await (const entry of leaderEntries(store, stream, subject(ledgerKey.credsOf(uid)))) {
    // Revoking a handle reads the credentials that were obtained with it.
    const sources = CredentialRow.safeParse(parseJson(entry.data)).data?.sourceChain;
    if (sources?.every((source) => source === "root")) await removeEntry(store, stream, entry);
  }
  const [actor, run] = await Promise.all([read(actorKey.actor(lifecycle)), read(runGrantKey(lifecycle.actor))]);
  const [agentGrant, runGrant] = [ActorRow.safeParse(actor?.value).data, RunGrantRow.safeParse(run?.value).data];
  if (actor && agentGrant?.lifecycleUid === uid && isRevokedAgent(agentGrant)) await removeEntry(store, stream, actor);
  if (run && runGrant?.uid === uid && runGrant.state === "revoked") await removeEntry(store, stream, run);
  for (let epoch = 1; head?.lifecycleUid === uid && epoch < head.processEpoch; epoch += 1) {
    await removeSubject(store, stream, subject(ledgerKey.takeoverStage(takeoverOpId(uid, epoch))));
  }
  await removeSubject(store, stream, subject(ledgerKey.stage(`enrol-${uid}`)));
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
  const run = RunGrantRow.safeParse((await authBucket(deps).read(runGrantKey(runActor(runId))))?.value).data;
  if (run !== undefined) await prune(run);
  const names = await mapConcurrent(agents, CONCURRENCY, async (uid) => {
    const reserved = (await readReservation(deps.ledger, uid))?.value;
    return reserved !== undefined && (await prune({ ...reserved, uid })) ? [reserved.actor] : [];
  });
  return { agents: names.flat() };
}
