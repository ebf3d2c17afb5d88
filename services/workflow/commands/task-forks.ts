/**
 * Lets an A2A task go on in a fork of its failed run.
 *
 * Invariants
 * 1. Such a fork is the caller's run, like the original: it has the caller's permissions, and the caller can read,
 *    answer and cancel it. Whoever may fork the run could also have migrated it, so this gives nobody more.
 * 2. A run names at most one successor, which is written once, and only after that fork exists.
 */
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import { ForkRow, type RunRow, chainOf, workflowKey, requesterOfRun } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { latestRun } from "../store/chains.ts";
import type { Requester } from "../../../shared/requests/contract/requester.ts";

export type FailedTask = { readonly a2aTask: string; readonly caller: LifecycleRef; readonly requester: Requester };

/** Returns undefined unless the run is an A2A task's, has failed, and its caller still exists. */
export async function failedTaskOf(host: HostContext, { runId }: RunRow): Promise<FailedTask | undefined> {
  const first = await host.table.read(chainOf(runId));
  const principal = parseDotForm(first?.startedBy ?? "");
  if (first?.a2aTask === undefined || principal === undefined || !(await hasFailed(host, runId))) return undefined;
  const grant = await host.store.acl.read(ledgerKey.acl(principal, first.starterUid), AclRow);
  return (
    grant && {
      a2aTask: first.a2aTask,
      caller: { ...principal, uid: first.starterUid },
      requester: requesterOfRun(first),
    }
  );
}

const hasFailed = async ({ table }: HostContext, runId: string): Promise<boolean> =>
  (await latestRun(table, runId))?.end?.state === "failed";

export async function readSuccessor({ store }: HostContext, runId: string): Promise<string | undefined> {
  return (await store.workflow.read(workflowKey.fork(chainOf(runId)), ForkRow))?.value.runId;
}

/** Makes the fork the task's run, unless an earlier fork has taken over and has not failed. */
export async function handOverTask(host: HostContext, forkedId: string, forkId: string): Promise<void> {
  let current = chainOf(forkedId);
  while (current !== forkId && (await hasFailed(host, current))) {
    await host.store.workflow.tryCreate(workflowKey.fork(current), { runId: forkId } satisfies ForkRow);
    current = (await readSuccessor(host, current)) ?? forkId;
  }
}
