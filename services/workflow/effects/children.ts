/**
 * `cotal.child`: starts another run and waits for its output.
 *
 * Invariants
 * 1. The child's id follows from the step's request id, so a repeated step finds the same child.
 * 2. One create-only row, stored with the parent, says how the child ended or that the parent has stopped it. A child
 *    checks that row whenever it is loaded, so one that was created too late to be cancelled cancels itself.
 * 3. A run counts as cleaned up only after all its children do.
 */
import pLimit from "p-limit";
import type { z } from "zod";
import { watchRows } from "../store/store.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { CHILD_LIMITS } from "../../../shared/workflows/language/pins.ts";
import { childErrorFields } from "../../../shared/workflows/language/engine/outcomes.ts";
import { childOf, inChildRun, unfinishedCleanUps } from "../../../shared/workflows/language/index.ts";
import type { EffectRequest, JournalEntry, Thrown } from "../../../shared/workflows/language/types.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import {
  ChildRow,
  DescendantsRow,
  OutputRow,
  RunRow,
  chainOf,
  workflowKey,
} from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { RunRevoked, assertNotRevoked } from "../runs/admission.ts";
import { cancelChain } from "../runs/cancel.ts";
import { assertCapacity, createLinkedRun, derivedRunId } from "../runs/create.ts";
import { endAsRevoked } from "../runs/revocations.ts";
import { latestRun } from "../store/chains.ts";
import { readProgram } from "../store/programs.ts";
import {
  type Effect,
  type EffectContext,
  type Progress,
  type RecordedStep,
  type Waiting,
  succeeded,
  waiting,
} from "./effect.ts";
import { failedStep } from "../runs/failures.ts";
import { isOverQuota } from "../../../shared/daemon/retention.ts";

const COUNT_ATTEMPTS = 8;
/** Children that start together would otherwise keep conflicting on the list of descendants. */
const oneAtATime = pLimit(1);

const childIdOf = (requestId: string): string => derivedRunId(requestId);

export const child: Effect<"child"> = {
  prepare: async (_run, { requestId }) => ({ run: childIdOf(requestId) }),
  advance: async (run, request) => {
    const { host, row } = run;
    const runId = childIdOf(request.requestId);
    const outcome = await outcomeOf(run, request);
    if (outcome !== undefined) return outcome;
    const refusal = (await host.table.read(runId)) === undefined ? await startChild(run, request, runId) : undefined;
    return refusal ?? waiting({ watches: [watchRows(host.store.workflow, workflowKey.child(row.runId, runId), 0)] });
  },
  peek: outcomeOf,
  stop,
  windDown: async (run, request) => {
    await stop(run, request);
    const failedCleanUps = await stoppedChild(run.host, childIdOf(request.requestId));
    return Array.isArray(failedCleanUps) ? { ...succeeded(null), failedCleanUps } : failedCleanUps;
  },
};

async function stop({ host, row }: EffectContext, { requestId }: RecordedStep): Promise<void> {
  const runId = childIdOf(requestId);
  await host.store.workflow.tryCreate(workflowKey.child(row.runId, runId), {});
  await stopChild(host, row.runId, runId);
}

/** Returns the failed clean-ups of a child that has been stopped, once it has cleaned up. */
async function stoppedChild({ table, store: { workflow } }: HostContext, runId: string): Promise<string[] | Waiting> {
  const latest = (await table.read(runId)) && (await latestRun(table, runId));
  if (latest === undefined) return [];
  const key = workflowKey.state(latest.runId);
  const found = await workflow.read(key, RunRow);
  if (found === undefined || found.value.cleanedUp === true) return found?.value.failedCleanUps ?? [];
  return { ...waiting({ watches: [watchRows(workflow, key, found.revision)] }), retry: found.value.retry };
}

/** Like `stoppedChild`, for all children of an ended run that were stopped without waiting for them. */
export async function stoppedChildren(
  host: HostContext,
  entries: readonly JournalEntry[],
): Promise<string[] | Waiting> {
  const steps = new Map(entries.filter(({ kind }) => kind === "child").map((entry) => [childOf(entry), entry]));
  const failures: string[] = [];
  for (const [runId, { status = "cancelled", failedCleanUps }] of steps) {
    if (runId === undefined || status !== "cancelled" || failedCleanUps !== undefined) continue;
    const stopped = await stoppedChild(host, runId);
    if (!Array.isArray(stopped)) return stopped;
    failures.push(...inChildRun(runId, stopped));
  }
  return failures;
}

async function outcomeOf({ host, row }: EffectContext, { requestId }: EffectRequest<"child">) {
  const run = childIdOf(requestId);
  const { end, output, failedCleanUps } =
    (await host.store.workflow.read(workflowKey.child(row.runId, run), ChildRow))?.value ?? {};
  if (end === undefined) return undefined;
  const notes = failedCleanUps && { failedCleanUps };
  if (end.state === "completed") return { ...succeeded(output, end.at), ...notes };
  const what = end.state === "failed" ? "failed" : `was cancelled by ${end.by}`;
  const message = `the child run ${run} ${what}${end.error === undefined ? "" : `: ${end.error.message}`}`;
  const { error } = failedStep({ code: end.state, message }, "L4103");
  // The row was parsed from JSON.
  const fields = childErrorFields(run, end.error?.code, end.thrown as Thrown | undefined);
  return { status: "failed", error: { ...error, ...fields }, endedAt: end.at, ...notes } as const;
}

/** Returns the step's failure if a limit forbids the child. */
async function startChild(
  run: EffectContext,
  request: EffectRequest<"child">,
  runId: string,
): Promise<Progress | undefined> {
  const { host, row } = run;
  const tree = { root: row.tree?.root ?? row.runId, depth: (row.tree?.depth ?? 0) + 1 };
  const refuse = (message: string): Progress => failedStep({ code: ErrorCode.ResourceExhausted, message }, "L4105");
  if (tree.depth > CHILD_LIMITS.depth) return refuse(`child runs are nested more than ${CHILD_LIMITS.depth} deep`);
  try {
    assertCapacity(host);
  } catch (error) {
    return failedStep(toCotalError(error), "L4105");
  }
  if (!(await oneAtATime(addDescendant, host, tree.root, runId)))
    return refuse(`run ${tree.root} and its children have already started ${CHILD_LIMITS.count} child runs`);
  const { input, source = (await readProgram(host.store, row)).source } = request.input;
  const name = request.input.source === undefined ? row.name : request.name;
  const parent = { run: row.runId, step: request.key };
  const parentCleansUp = row.parentCleansUp === true || unfinishedCleanUps(run.entries).length > 0;
  try {
    await host.withinQuota(run.admission.caller.owner, () =>
      createLinkedRun(run, { runId, name, parent, parentCleansUp, tree }, { program: { source, input } }),
    );
    return undefined;
  } catch (error) {
    if (!isOverQuota(error)) throw error;
    return failedStep(toCotalError(error), "L4029");
  }
}

/** Returns false if the tree is full. Safe to repeat. */
function addDescendant({ store: { workflow } }: HostContext, root: string, runId: string): Promise<boolean> {
  const key = workflowKey.descendants(root);
  return retryOnConflict(COUNT_ATTEMPTS, async () => {
    const found = await workflow.read(key, DescendantsRow);
    const runs = found?.value.runs ?? [];
    if (runs.includes(runId)) return true;
    if (runs.length >= CHILD_LIMITS.count) return false;
    await workflow.put(key, { runs: [...runs, runId] }, { ifRevision: found?.revision });
    return true;
  });
}

async function stopChild(host: HostContext, parentId: string, runId: string): Promise<void> {
  try {
    await assertNotRevoked(host.store, parentId);
  } catch (error) {
    if (!(error instanceof RunRevoked)) throw error;
    const latest = await latestRun(host.table, runId);
    if (latest !== undefined) await endAsRevoked(host, latest, error);
  }
  await cancelChain(host, runId, { by: `run ${parentId}` });
}

/** Ends a child run whose parent has stopped it. Returns whether it did. */
export async function endIfStopped(host: HostContext, { runId, parent }: RunRow): Promise<boolean> {
  if (parent === undefined) return false;
  const found = await host.store.workflow.read(workflowKey.child(parent.run, chainOf(runId)), ChildRow);
  if (found === undefined || found.value.end !== undefined) return false;
  await stopChild(host, parent.run, runId);
  return true;
}

/** Tells the parent, if there is one, how a run ended. A run that has continued leaves that to the next one. */
export async function reportToParent({ store: { workflow }, table }: HostContext, row: RunRow): Promise<void> {
  const { runId, parent, end, failedCleanUps } = row;
  if (parent === undefined || end === undefined || end.continuedAs !== undefined || end.abandoned === true) return;
  if ((await table.read(parent.run)) === undefined) return;
  const stored = await workflow.read(workflowKey.output(runId, row.programHash), OutputRow);
  const outcome: z.infer<typeof ChildRow> = { end, failedCleanUps, output: stored?.value.output };
  await workflow.tryCreate(workflowKey.child(parent.run, chainOf(runId)), outcome);
}
