/** Finds runs whose starter has been revoked. Otherwise a waiting run would notice only when it next wakes. */
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { isRejection, runErrorOf } from "./failures.ts";
import { RunRevoked, checkAdmission, readAdmission, recordRevocation } from "./admission.ts";
import { reportEnd } from "./report-end.ts";

/** Once one run of a starter passes the check, that starter's other runs are skipped. */
export async function endRevokedRuns(host: HostContext): Promise<void> {
  const validStarters = new Set<string>();
  // A run that was restored from a backup is skipped until it has a new identity.
  const unfinished = host.table.open().filter(({ end, restored }) => end === undefined && restored !== true);
  for (const row of unfinished) {
    if (validStarters.has(row.starterUid)) continue;
    try {
      await checkAdmission(host.store, await readAdmission(host.store, row));
      validStarters.add(row.starterUid);
    } catch (error) {
      if (error instanceof RunRevoked) await endAsRevoked(host, row, error);
      else if (isRejection(toCotalError(error))) host.telemetry.fault("check a run's admission", error, row.runId);
      else throw error;
    }
  }
}

/**
 * Fails the run as revoked. Does nothing if the run has already ended, because an ended run's logins are also denied,
 * which raises `RunRevoked` although nothing was revoked.
 */
export async function endAsRevoked(host: HostContext, { runId }: RunRow, error: RunRevoked): Promise<void> {
  if ((await host.table.read(runId))?.end !== undefined) return;
  await recordRevocation(host, runId);
  const end = { state: "failed", at: host.now(), error: runErrorOf(error) } as const;
  const ended = await host.table.update(runId, (row) =>
    row.end === undefined ? { end, wake: undefined, paused: undefined } : undefined,
  );
  if (ended !== undefined) reportEnd(host, ended, end);
}
