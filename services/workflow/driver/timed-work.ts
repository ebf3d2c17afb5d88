/** Tells a budget with a time limit what a run is waiting for, so that waiting for a person does not count. */
import pLimit from "p-limit";
import { isObject } from "../../../shared/core/contract/json.ts";
import { type JournalEntry, foldJournal, keyOf } from "../../../shared/workflows/language/index.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";
import { participantOfTurn } from "../effects/participant.ts";
import { changeBudget } from "../budget/store.ts";

/** Beside a question or a child run, these are usually its timeout. A conclave only contains other steps. */
const PASSIVE: ReadonlySet<string> = new Set(["sleep", "wait", "receive", "conclave", "defer", "waitUntil"]);

/** A child run reports its own work. */
const waitsForOthers = (entry: JournalEntry): boolean =>
  ["checkpoint", "child"].includes(entry.kind) ||
  entry.hold !== undefined ||
  participantOfTurn(entry) !== undefined ||
  (isObject(entry.external) && entry.external["waitsForPeople"] === true);

/** Returns a run's entry in `BudgetRow.work`, from its pending steps. Only effects have a request id. */
export function workOf(pending: readonly JournalEntry[]): string[] {
  const names = pending
    .filter((entry) => entry.requestId !== undefined && !PASSIVE.has(entry.kind) && !waitsForOthers(entry))
    .map(({ external }) => (isObject(external) && typeof external["agent"] === "string" ? external["agent"] : ""));
  return names.length > 0 || pending.some(waitsForOthers) ? [...new Set(names)].toSorted() : [""];
}

/** Stores the run's work now, and returns a function to call with each entry that is appended to its journal. */
export async function trackWork(
  { host, row: { runId, budget: ref } }: LoadedRun,
  entries: readonly JournalEntry[],
): Promise<((entry: JournalEntry) => Promise<void>) | undefined> {
  if (ref?.amounts.timeMs === undefined) return undefined;
  const pending = new Map([...foldJournal(entries)].filter(([, { state }]) => state === "pending"));
  const oneAtATime = pLimit(1);
  let stored: string | undefined;
  const save = async (): Promise<void> => {
    const work = workOf([...pending.values()]);
    if (JSON.stringify(work) === stored) return;
    await changeBudget(host, ref, (row) => void (row.work[runId] = work));
    stored = JSON.stringify(work);
  };
  await save();
  return (entry) => {
    if (entry.state === "pending") pending.set(keyOf(entry), entry);
    else pending.delete(keyOf(entry));
    return oneAtATime(save);
  };
}
