/**
 * Deletes finished runs: their journal, program, output, log and idempotency key. Rows in the records bucket remain.
 *
 * Invariant: a run's row is marked as pruned last, so a prune that was interrupted is completed by the next one.
 */
import { mapConcurrent } from "../../../shared/async/map-concurrent.ts";
import { apiRequest } from "../../../shared/broker/api.ts";
import { jsApi, kvKey } from "../../../shared/protocol/base/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../../shared/protocol/base/names.ts";
import { journalSubject } from "../../../shared/protocol/run/records.ts";
import { StartRow, workflowKey } from "../../../shared/protocol/run/rows.ts";
import type { HostContext } from "../context.ts";
import { chainOf } from "../store/chains.ts";

const BATCH = 200;
const CONCURRENCY = 4;

/** Deletes one batch, and reports how many more runs are old enough. */
export async function pruneRuns(
  host: HostContext,
  olderThanMs: number,
): Promise<{ pruned: number; remaining: number }> {
  const { table, store } = host;
  await table.catchUp();
  const cutoff = host.now() - olderThanMs;
  // `cleanedUp` means that the ended run's steps, agents and identity have been stopped.
  const rows = table.all();
  // The first run of a chain holds its idempotency key, and the run at the top of a tree counts its descendants.
  const needed = new Set(rows.flatMap((row) => (row.cleanedUp === true ? [] : [chainOf(row.runId), row.tree?.root])));
  const old = rows
    .filter(({ end, cleanedUp }) => cleanedUp === true && end !== undefined && end.at <= cutoff)
    .filter(({ runId }) => !needed.has(runId))
    .toSorted((a, b) => a.createdAt - b.createdAt);
  const batch = old.slice(0, BATCH);
  if (batch.length === 0) return { pruned: 0, remaining: 0 };
  const connection = await host.connectPruner();
  const purge = (stream: string, request: object) =>
    apiRequest(connection.nc, jsApi.streamPurge(stream), "prune a run", request);
  const { name: bucket } = store.workflow;
  try {
    await mapConcurrent(batch, CONCURRENCY, async ({ runId, startId }) => {
      const start = startId === undefined ? undefined : await store.workflow.read(workflowKey.start(startId), StartRow);
      // The start row maps an idempotency key to its run. A new run may reuse the key, so purge only to this revision.
      if (startId !== undefined && start?.value.runId === runId) {
        await purge(bucketStream(bucket), {
          filter: kvKey(bucket, workflowKey.start(startId)),
          seq: start.revision + 1,
        });
      }
      // Chunks are compressed copies of parts of the journal, which is in the `wfj` stream.
      await purge(bucketStream(bucket), { filter: kvKey(bucket, workflowKey.chunks(runId)) });
      await purge(spaceNames(store.space).wfj, { filter: journalSubject(store.space, runId) });
      await purge(bucketStream(bucket), { filter: kvKey(bucket, workflowKey.data(runId)) });
      await table.remove(runId);
    });
  } finally {
    await connection.close();
  }
  return { pruned: batch.length, remaining: old.length - batch.length };
}
