/** Logs and counts the end of a run. */
import type { RunEnd, RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import type { Ending } from "../extension.ts";
import { readRunUsage } from "../store/usage.ts";

/** Call it once, after storing the end. */
export function reportEnd(
  { telemetry, store }: HostContext,
  row: RunRow,
  end: RunEnd,
  ending: Ending = { output: null, entries: [] },
): void {
  telemetry.ended(row, end);
  const readUsage = async () => (await readRunUsage(store, row.runId))?.agents ?? [];
  telemetry.tasks
    ?.ended(row, end, ending, readUsage)
    .catch((error: unknown) => telemetry.fault("read what a task has used", error, row.runId));
}
