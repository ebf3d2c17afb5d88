/** Ends a run as cancelled. Whichever host drives it then stops its steps and runs its clean-ups. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { RunEnd, RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { ignoreRejection } from "./failures.ts";
import { latestRun } from "../store/chains.ts";
import { admitRun, assertNotRevoked, readAdmission } from "./admission.ts";
import { reportEnd } from "./report-end.ts";

/** Clears the fields of a run's row that delay it, so that a host loads the run at once. */
export const LOAD_NOW = { paused: undefined, wake: undefined, retry: undefined };

export function assertUnfinished({ runId, end }: RunRow): void {
  if (end === undefined) return;
  throw end.continuedAs === undefined
    ? notExecuted(
        ErrorCode.FailedPrecondition,
        `run ${runId} has already ended as ${end.state}`,
        `to continue from one of its steps, use cotal run fork ${runId} STEP`,
      )
    : notExecuted(
        ErrorCode.FailedPrecondition,
        `run ${runId} has continued as run ${end.continuedAs}`,
        `find the latest run with cotal run show ${runId}`,
      );
}

/** Cancels the latest run of a chain, and returns its row. Returns `undefined` if the chain has already ended. */
export async function cancelChain(
  host: HostContext,
  runId: string,
  cause: Pick<RunEnd, "error" | "abandoned"> & { readonly by: string },
): Promise<RunRow | undefined> {
  for (;;) {
    const latest = await latestRun(host.table, runId);
    if (latest === undefined || latest.end !== undefined) return undefined;
    // The run needs an identity to despawn its agents, but it can be cancelled without one.
    const identity = await readmit(host, latest, cause.by).catch(ignoreRejection);
    const end: RunEnd = { state: "cancelled", at: host.now(), ...cause };
    const ended = await host.table.update(latest.runId, (row) =>
      row.end === undefined ? { ...LOAD_NOW, ...identity, heldUntil: undefined, end } : undefined,
    );
    // Otherwise the run has just ended, perhaps by continuing.
    if (ended === undefined) continue;
    reportEnd(host, ended, end);
    return ended;
  }
}

/** Gives a run restored from a backup a new identity with its original ceiling. Returns the row fields to update. */
export async function readmit(host: HostContext, row: RunRow, by: string): Promise<Partial<RunRow>> {
  assertUnfinished(row);
  await assertNotRevoked(host.store, row.runId);
  if (row.restored !== true) return {};
  const { caller, ceiling } = await readAdmission(host.store, row);
  await admitRun(host, { runId: row.runId, starter: { ...caller, uid: row.starterUid }, ceiling }, by);
  return { restored: undefined };
}
