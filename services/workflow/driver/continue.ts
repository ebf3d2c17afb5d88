/**
 * `cotal.continueAsNew`: replaces a run with a new one.
 *
 * Invariants
 * 1. The next run is created before the previous one ends, so a chain always has an unfinished run until it is over.
 * 2. The next run takes no step until the previous run's `end` names it. If that run ends in another way, for example
 *    because it was cancelled in between, the next run cancels itself.
 */
import { watchRows } from "../store/store.ts";
import type { Json } from "../../../shared/core/contract/canonical.ts";
import { RunRow, chainOf, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { eventsToInherit } from "../effects/wait/continued-position.ts";
import { postsToInherit } from "../effects/wait/post-cursors.ts";
import { readProgram } from "../store/programs.ts";
import { cancelChain } from "../runs/cancel.ts";
import { createLinkedRun, derivedRunId } from "../runs/create.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";

/** A run continues no sooner than this after its start, which bounds the runs that an endless loop creates. */
export const MIN_RUN_MS = 1000;
/** The most events for which a chain keeps the position of waits with `since: "start"`. */
export const MAX_QUEUES = 10_000;

/** Returns the id of the next run, or `undefined` if the chain has more than `MAX_QUEUES` positions to pass on. */
export async function createNextRun(
  run: LoadedRun,
  input: Json,
  failedCleanUps: RunRow["failedCleanUps"],
): Promise<string | undefined> {
  const { host, row } = run;
  // After a crash here, a migration can change the input. The program's hash gives that attempt its own run.
  const runId = `${chainOf(row.runId)}-${derivedRunId(row.runId, row.programHash).slice(0, 12)}`;
  if ((await host.table.read(runId)) !== undefined) return runId;
  const ended = { ...run, entries: (await run.journal()).stored.entries };
  const posts = { ...(await postsToInherit(ended)), events: await eventsToInherit(ended) };
  if (Object.keys(posts.queues).length > MAX_QUEUES) return undefined;
  const { name, schedule, parent, parentCleansUp, tree, postsAfter } = row;
  const fields = {
    runId,
    name,
    schedule,
    parent,
    parentCleansUp,
    tree,
    postsAfter,
    failedCleanUps,
    continuedFrom: row.runId,
  };
  await createLinkedRun(run, fields, { program: { ...(await readProgram(host.store, row)), input }, posts });
  return runId;
}

/** Returns the fields with which to release a run that may not take a step (invariant 2), or else `undefined`. */
export async function holdNextRun(host: HostContext, row: RunRow): Promise<Partial<RunRow> | undefined> {
  if (row.continuedFrom === undefined) return undefined;
  const { workflow } = host.store;
  const key = workflowKey.state(row.continuedFrom);
  // The row of a pruned run has another form.
  const { value: previous, revision = 0 } = (await workflow.read(key, RunRow.optional().catch(undefined))) ?? {};
  if (previous === undefined || previous.end?.continuedAs === row.runId) return undefined;
  if (previous.end === undefined) return { wake: { watches: [watchRows(workflow, key, revision)] } };
  await cancelChain(host, row.runId, { by: `run ${previous.runId}`, abandoned: true });
  return {};
}
