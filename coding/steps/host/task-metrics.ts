/** Works out how a task of `cotal do` has ended, and counts its outcome, rounds and cost. */
import { z } from "zod";
import { isTaskRun } from "../../contract/task.ts";
import { foldJournal } from "../../../shared/workflows/language/index.ts";
import type { RunEnd } from "../../../shared/workflows/rows/runs.ts";
import type { Metrics } from "../../../shared/daemon/process/metrics.ts";
import type { Ending, RunMetrics } from "../../../services/workflow/extension.ts";
import { type TaskOutcome, taskTelemetry } from "./task-telemetry.ts";

/** A project's own `do.js` can have any output. */
const Output = z.object({ landed: z.boolean().catch(false), rounds: z.int().optional().catch(undefined) });
const ClosedPullRequest = z.object({ state: z.literal("closed") });

function outcomeOf({ state, declined }: RunEnd, { output, entries }: Ending): TaskOutcome {
  if (state === "cancelled") return "cancelled";
  if (state === "completed") return Output.safeParse(output).data?.landed === true ? "landed" : "completed";
  if (declined === true) return "declined";
  const news = [...foldJournal(entries).values()].findLast(({ name }) => name === "feedback");
  return ClosedPullRequest.safeParse(news?.result).success ? "closed" : "failed";
}

export function taskMetrics(metrics: Metrics): (space: string) => RunMetrics {
  const telemetryOf = taskTelemetry(metrics);
  return (space) => {
    const telemetry = telemetryOf(space);
    return {
      loaded: (row) => {
        if (isTaskRun(row)) telemetry.loaded(row);
      },
      ended: async (row, end, ending, readUsage) => {
        if (!isTaskRun(row) || end.continuedAs !== undefined) return;
        const { rounds } = Output.safeParse(ending.output).data ?? {};
        telemetry.ended(row, { outcome: outcomeOf(end, ending), seconds: (end.at - row.createdAt) / 1000, rounds });
        telemetry.used(row, await readUsage());
      },
    };
  };
}
