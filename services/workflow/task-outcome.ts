/** Reports the end of a run, and for a task of `cotal do` also its outcome, rounds and cost. */
import { z } from "zod";
import { isTaskRun } from "../../shared/changes/contract/task.ts";
import { type StepOutline, mayBeDeclined, wasDeclined } from "../../shared/changes/contract/declined.ts";
import { type JournalEntry, foldJournal } from "../../shared/workflows/language/index.ts";
import { type RunEnd, type RunRow, summariseRun } from "../../shared/workflows/rows/runs.ts";
import type { HostContext } from "./context.ts";
import { readRunUsage } from "./store/usage.ts";
import type { TaskOutcome } from "./task-telemetry.ts";

/** A project's own `do.js` can have any output. */
const Output = z.object({ landed: z.boolean().catch(false), rounds: z.int().optional().catch(undefined) });
const ClosedPullRequest = z.object({ state: z.literal("closed") });

/** What only the host that drove the run to its end knows. */
type Ending = { readonly output: unknown; readonly entries: readonly JournalEntry[] };

const stepsOf = (entries: readonly JournalEntry[]): StepOutline[] => [...foldJournal(entries).values()];

/** Marks the end of a task or a plan that failed only because a person declined or stopped it. */
export function withDeclined(row: RunRow, end: RunEnd, entries: readonly JournalEntry[]): RunEnd {
  const run = summariseRun({ ...row, end });
  return mayBeDeclined(run) && wasDeclined(run, stepsOf(entries)) ? { ...end, declined: true } : end;
}

export function outcomeOf({ state, declined }: RunEnd, { output, entries }: Ending): TaskOutcome {
  if (state === "cancelled") return "cancelled";
  if (state === "completed") return Output.safeParse(output).data?.landed === true ? "landed" : "completed";
  if (declined === true) return "declined";
  const news = stepsOf(entries).findLast(({ name }) => name === "feedback");
  return ClosedPullRequest.safeParse(news?.result).success ? "closed" : "failed";
}

/** Call it once, after storing the end. */
export function reportEnd(
  { telemetry, store }: HostContext,
  row: RunRow,
  end: RunEnd,
  ending: Ending = { output: null, entries: [] },
): void {
  telemetry.ended(row, end);
  if (!isTaskRun(row) || end.continuedAs !== undefined) return;
  const { rounds } = Output.safeParse(ending.output).data ?? {};
  telemetry.tasks.ended(row, { outcome: outcomeOf(end, ending), seconds: (end.at - row.createdAt) / 1000, rounds });
  readRunUsage(store, row.runId).then(
    (usage) => telemetry.tasks.used(row, usage?.agents ?? []),
    (error: unknown) => telemetry.fault("read what a task has used", error, row.runId),
  );
}
