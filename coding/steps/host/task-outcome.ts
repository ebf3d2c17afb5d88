/** Tells a task that a person has declined from one that has failed. */
import { mayBeDeclined, wasDeclined } from "../../contract/declined.ts";
import { type JournalEntry, foldJournal } from "../../../shared/workflows/language/index.ts";
import { type RunEnd, type RunRow, summariseRun } from "../../../shared/workflows/rows/runs.ts";

/** Marks the end of a task or a plan that failed only because a person declined or stopped it. */
export function withDeclined(row: RunRow, end: RunEnd, entries: readonly JournalEntry[]): RunEnd {
  const run = summariseRun({ ...row, end });
  return mayBeDeclined(run) && wasDeclined(run, [...foldJournal(entries).values()]) ? { ...end, declined: true } : end;
}
