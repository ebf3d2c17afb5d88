/**
 * Deletes finished runs with everything that belongs to them: the journal, rows, goals, checkpoints and identities.
 *
 * Invariants
 * 1. Whatever names other data is removed after that data, and the run's row last. A prune that was interrupted is
 *    therefore completed by the next one.
 * 2. The run's idempotency key stays bound, so that repeating its start cannot run it again.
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
import { StartRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { chainOf } from "../store/chains.ts";
import type { FinishedRun } from "../store/run-table.ts";

const BATCH = 100;
/** Counting the remaining runs stops here, so that a large prune does not read them all for every batch. */
const MAX_REMAINING = 400;
const CONCURRENCY = 16;
/** A purge holds up its stream. */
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
    // After a broker restart, the auth service needs a little room before it answers again.
    if (isCode(error, ErrorCode.Unavailable)) await host.callProvisioner("reserve-release", {}).catch(() => undefined);
    if (!isStoreFull(error)) throw error;
    // Only a purge needs no write. The store may be far above its limit, so purge as much as possible.
    await host.callProvisioner("reserve-release", {});
    await purgeRuns(host, await findOldRuns(host, cutoff, Infinity));
    await deleteRuns(host, batch);
  }
  const pruned = batch.filter(({ row }) => row !== undefined).length;
  host.telemetry.pruned(pruned);
  return { pruned, remaining: old.length - batch.length };
}

async function findOldRuns({ table }: HostContext, cutoff: number, limit: number): Promise<FinishedRun[]> {
  await table.catchUp();
  // The first run of a chain holds its idempotency key, and the run at the top of a tree counts its descendants.
  // A budget is stored with the run that was started with it.
  const needed = new Set(table.open().flatMap((row) => [chainOf(row.runId), row.tree?.root, row.budget?.id]));
  const old: FinishedRun[] = [];
  const firsts: FinishedRun[] = [];
  for await (const run of table.finished()) {
    const chain = chainOf(run.runId);
    if (run.endedAt > cutoff || needed.has(run.runId)) {
      if (chain !== run.runId) needed.add(chain);
    } else if (chain === run.runId && run.row?.end?.continuedAs !== undefined) firsts.push(run);
    else if (old.push(run) === limit) return old;
  }
  return [...old, ...firsts.filter(({ runId }) => !needed.has(runId))];
}

async function deleteRuns(host: HostContext, runs: readonly FinishedRun[]): Promise<void> {
  const identified = await mapConcurrent(runs, CONCURRENCY, (run) => pruneIdentities(host, run));
  await host.callProvisioner("run-data-prune", { runs: identified });
  await purgeRuns(host, runs);
  await mapConcurrent(runs, CONCURRENCY, (run) => removeRows(host, run));
}

async function pruneIdentities(
  { store, identities: auth }: HostContext,
  { runId, endedAt }: FinishedRun,
): Promise<PrunedRun> {
  // A restored run has acted as two lifecycles.
  const admissions = await Promise.all(admissionKeys(runId).map((key) => store.admission.read(key, Admission)));
  const identities = admissions.flatMap((admission) => admission?.value.identity ?? []);
  const launches = await Promise.all(identities.map((each) => store.records.list(launchFilter(each), LaunchRow)));
  const uids = launches
    .flat()
    .flatMap(({ value }) => (value.phase === "claimed" ? [] : (value.addr?.lifecycleUid ?? [])));
  const { agents } = await auth.prune({ runId, agents: uids });
  return { runId, endedAt, identities, agents };
}

const admissionKeys = (runId: string): string[] => [admissionKey("admission", runId), admissionKey("restored", runId)];

async function purgeRuns({ store, connectPruner }: HostContext, runs: readonly FinishedRun[]): Promise<void> {
  const connection = await connectPruner();
  const purge = (stream: string, filter: string) =>
    administer(connection.nc, "prune a run", ({ streams }) => streams.purge(stream, { filter }));
  const { workflow } = store;
  try {
    await mapConcurrent(runs, PURGE_CONCURRENCY, async ({ runId }) => {
      // Readers take a run without its program to be pruned, so that goes first.
      await purge(workflow.stream, workflow.subject(workflowKey.data(runId)));
      // Chunks are compressed copies of parts of the journal, which is in the `wfj` stream.
      await purge(workflow.stream, workflow.subject(workflowKey.chunks(runId)));
      await purge(spaceNames(store.space).wfj, journalSubject(store.space, runId));
    });
  } finally {
    await connection.close();
  }
}

async function removeRows({ store, table, now }: HostContext, { runId, row }: FinishedRun): Promise<void> {
  const { workflow, records, admission } = store;
  const startKey = row?.startId === undefined ? undefined : workflowKey.start(row.startId);
  const start = startKey === undefined ? undefined : await workflow.read(startKey, StartRow);
  if (startKey !== undefined && start?.value.runId === runId && start.value.pruned === undefined) {
    if (row?.schedule !== undefined && row.createdAt < now() - TICK_RETRY_MS) await workflow.prune(startKey);
    else {
      const { value, revision } = start;
      await workflow.tryPut(
        startKey,
        { ...value, pruned: true },
        { ifRevision: revision, ttlSeconds: value.ttlSeconds },
      );
    }
  }
  for (const kind of RUN_RECORD_KINDS) await records.pruneMatching(runRecordKey(kind, runId, ">"));
  for (const key of admissionKeys(runId)) await admission.prune(key);
  await table.remove(runId);
}
