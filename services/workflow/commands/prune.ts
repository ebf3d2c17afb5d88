/**
 * Deletes finished runs with everything that belongs to them: the journal, rows, goals, checkpoints and identities.
 *
 * A chain is a run and the runs that continue it (`../store/chains.ts`). A tree is a run and the runs that it started.
 *
 * Invariants
 * 1. Data is deleted before the rows that refer to it, and the run's own row last. The next prune can therefore find
 *    and complete one that was interrupted.
 * 2. The run's idempotency key keeps naming it, so that repeating its start cannot run it again.
 * 3. The first run of a chain is removed no sooner than the others, because callers read the result under its id.
 */
import { administer } from "../../../shared/core/broker/admin.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { isCode, isStoreFull } from "../../../shared/core/broker/errors.ts";
import type { PrunedRun } from "../../../shared/spaces/contract/retention.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { LaunchRow, launchFilter } from "../../../shared/agents/rows.ts";
import {
  Admission,
  RUN_RECORD_KINDS,
  admissionKey,
  journalSubject,
  runRecordKey,
} from "../../../shared/workflows/rows/records.ts";
import { StartRow, chainOf, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import type { FinishedRun } from "../store/run-table.ts";

const BATCH = 100;
/** Counting the remaining runs stops here, so that a large prune does not read them all for every batch. */
const MAX_REMAINING = 400;
const CONCURRENCY = 16;
/** Low, because a purge blocks other operations on its stream. */
const PURGE_CONCURRENCY = 4;
/** By this age, no host is still trying to start a schedule's tick. */
const TICK_RETRY_MS = 86_400_000;

/** Deletes one batch. `remaining` is a lower bound on how many more runs are old enough, and 0 only if none is. */
export async function pruneRuns(
  host: HostContext,
  olderThanMs: number,
): Promise<{ pruned: number; remaining: number }> {
  const cutoff = host.now() - olderThanMs;
  const old = await findOldRuns(host, cutoff, BATCH + MAX_REMAINING);
  const batch = old.slice(0, BATCH);
  if (batch.length === 0) return { pruned: 0, remaining: 0 };
  try {
    await deleteRuns(host, batch);
  } catch (error) {
    // `reserve-release` frees storage that the provisioner has set aside. After a broker restart with a full store, the
    // auth service is unavailable until it can write again.
    if (isCode(error, ErrorCode.Unavailable)) await host.callProvisioner("reserve-release", {}).catch(() => undefined);
    if (!isStoreFull(error)) throw error;
    // Deleting a row is itself a write, which a full store refuses, but a purge is not. The store may be far above its
    // limit, so purge the journals of all old runs before trying again.
    await host.callProvisioner("reserve-release", {});
    await purgeJournals(host, await findOldRuns(host, cutoff, Infinity));
    await deleteRuns(host, batch);
  }
  const pruned = batch.filter(({ row }) => row !== undefined).length;
  host.telemetry.pruned(pruned);
  return { pruned, remaining: old.length - batch.length };
}

/** Lists up to about `limit` runs that ended by `cutoff` and that no other run needs. */
async function findOldRuns({ table }: HostContext, cutoff: number, limit: number): Promise<FinishedRun[]> {
  await table.catchUp();
  // An open run needs the first run of its chain (for the idempotency key), the root of its tree (which counts the
  // descendants) and the run that stores its budget.
  const needed = new Set(table.open().flatMap((row) => [chainOf(row.runId), row.tree?.root, row.budget?.id]));
  const old: FinishedRun[] = [];
  // These come last, because a run that is read later may show that its chain is still needed (invariant 3).
  const chainStarts: FinishedRun[] = [];
  for await (const run of table.finished()) {
    const chain = chainOf(run.runId);
    const isFirst = chain === run.runId;
    if (run.endedAt > cutoff || needed.has(run.runId)) {
      if (!isFirst) needed.add(chain);
    } else if (isFirst && run.row?.end?.continuedAs !== undefined) {
      chainStarts.push(run);
    } else {
      old.push(run);
      if (old.length === limit) return old;
    }
  }
  return [...old, ...chainStarts.filter(({ runId }) => !needed.has(runId))];
}

export async function deleteRuns(host: HostContext, runs: readonly FinishedRun[]): Promise<void> {
  const withIdentities = await mapConcurrent(runs, CONCURRENCY, (run) => pruneIdentities(host, run));
  await host.callProvisioner("run-data-prune", { runs: withIdentities });
  await purgeJournals(host, runs);
  await mapConcurrent(runs, CONCURRENCY, (run) => removeRows(host, run));
}

/** Has the auth service delete the run's identities and agents. Returns them, so that their data can be deleted too. */
async function pruneIdentities(host: HostContext, { runId, endedAt }: FinishedRun): Promise<PrunedRun> {
  const { store, identities: auth } = host;
  const identities = await identitiesOf(host, runId);
  const launches = await Promise.all(identities.map((each) => store.records.list(launchFilter(each), LaunchRow)));
  const uids = launches
    .flat()
    .flatMap(({ value }) => (value.phase === "claimed" ? [] : (value.addr?.lifecycleUid ?? [])));
  const { agents } = await auth.prune({ runId, agents: uids });
  return { runId, endedAt, identities, agents };
}

/** A run that was restored from a backup has a second identity. */
export async function identitiesOf({ store }: HostContext, runId: string): Promise<PrunedRun["identities"]> {
  const admissions = await Promise.all(admissionKeys(runId).map((key) => store.admission.read(key, Admission)));
  return admissions.flatMap((admission) => admission?.value.identity ?? []);
}

const admissionKeys = (runId: string): string[] => [admissionKey("admission", runId), admissionKey("restored", runId)];

async function purgeJournals({ store, connectPruner }: HostContext, runs: readonly FinishedRun[]): Promise<void> {
  const connection = await connectPruner();
  const purge = (stream: string, filter: string) =>
    administer(connection.nc, "prune a run", ({ streams }) => streams.purge(stream, { filter }));
  const { workflow } = store;
  try {
    await mapConcurrent(runs, PURGE_CONCURRENCY, async ({ runId }) => {
      // The program goes first, because readers treat a run without one as pruned.
      await purge(workflow.stream, workflow.subject(workflowKey.data(runId)));
      // Chunks are compressed copies of parts of the journal, which is in the `wfj` stream.
      await purge(workflow.stream, workflow.subject(workflowKey.chunks(runId)));
      await purge(spaceNames(store.space).wfj, journalSubject(store.space, runId));
    });
  } finally {
    await connection.close();
  }
}

async function removeRows(host: HostContext, run: FinishedRun): Promise<void> {
  const { records, admission } = host.store;
  const { runId } = run;
  await markStartPruned(host, run);
  for (const kind of RUN_RECORD_KINDS) await records.pruneMatching(runRecordKey(kind, runId, ">"));
  for (const key of admissionKeys(runId)) await admission.prune(key);
  await host.table.remove(runId);
}

/** Keeps the row of the run's idempotency key (invariant 2), except for a schedule's tick that nobody will repeat. */
async function markStartPruned({ store: { workflow }, now }: HostContext, { runId, row }: FinishedRun): Promise<void> {
  if (row?.startId === undefined) return;
  const key = workflowKey.start(row.startId);
  const start = await workflow.read(key, StartRow);
  if (start?.value.runId !== runId || start.value.pruned !== undefined) return;
  const { value, revision } = start;
  const isOldTick = row.schedule !== undefined && row.createdAt < now() - TICK_RETRY_MS;
  if (isOldTick) await workflow.prune(key);
  else await workflow.tryPut(key, { ...value, pruned: true }, { ifRevision: revision, ttlSeconds: value.ttlSeconds });
}
