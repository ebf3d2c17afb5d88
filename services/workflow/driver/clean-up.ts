/** Stops what an ended run, or the part of a program that a migration removed, has left open. Safe to repeat. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { dryWalk } from "../../../shared/workflows/language/execute.ts";
import {
  type JournalEntry,
  cleanUpFailures,
  cleanUpsOf,
  foldJournal,
  keyOf,
} from "../../../shared/workflows/language/index.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { type RunEnd, type RunRow, requesterOfRun } from "../../../shared/workflows/rows/runs.ts";
import { z } from "zod";
import { STEPS } from "../../../shared/application/language.ts";
import { leaveBudget } from "../budget/question.ts";
import { despawnAgents } from "../effects/agents.ts";
import { reportToParent, stoppedChildren } from "../effects/children.ts";
import { stopStep } from "../effects/dispatcher.ts";
import { ignoreRejection, runErrorOf } from "../runs/failures.ts";
import { readJournal } from "../store/journal-reader.ts";
import type { JournalWriter } from "../store/journal-writer.ts";
import { pinsOf } from "../store/programs.ts";
import { reportToSchedule } from "../store/schedules.ts";
import { recordStepSpan } from "../tracing.ts";
import { RunRevoked } from "../runs/admission.ts";
import { awaitsCleanUp, executeRun } from "./execute.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";

const CONCURRENCY = 8;
/** The timeline shows them all. */
const MAX_FAILED_CLEAN_UPS = 10;

type OpenJournal = Pick<JournalWriter, "stored"> & Partial<Pick<JournalWriter, "append">>;

/**
 * Runs the clean-ups (`cotal.defer`) of a cancelled run, by replaying its program. If they are not over, returns the
 * fields with which to release the run. Those that cannot run stay pending, and `cleanUp` reports them.
 */
export async function runCleanUps(
  run: LoadedRun,
  othersAreQueued: () => boolean,
): Promise<Partial<RunRow> | undefined> {
  if (run.row.end?.state !== "cancelled") return undefined;
  try {
    if (!(await hasCleanUps(run))) return undefined;
    await finishMigration(run);
    const stop = await executeRun(run, othersAreQueued);
    if (stop.kind !== "released" || stop.fields.paused !== undefined) return undefined;
    return { retry: undefined, migration: undefined, ...stop.fields };
  } catch (error) {
    return ignoreRejection(error);
  }
}

async function hasCleanUps({ host, row, spec, program, journal }: LoadedRun): Promise<boolean> {
  const { entries } = (await journal()).stored;
  if (entries.length === 0) return false;
  if (awaitsCleanUp(row, entries)) return true;
  // The last driver may have stopped between a step and the registration of its clean-up.
  const { source, input } = await program();
  const state = { runId: row.runId, pins: pinsOf(spec, row), input, requester: requesterOfRun(row), journal: entries };
  const { reached } = await dryWalk(host.compile(source, row.name, spec.pins.languageVersion), state, false);
  const recorded = new Set(cleanUpsOf(entries).map(keyOf));
  return [...reached.keys()].some((key) => /\/defer:[^/]*$/.test(key) && !recorded.has(key));
}

/** Adds the journal's failed and unfinished clean-ups to those in the row. */
export function failedCleanUpsOf(
  row: RunRow,
  entries: readonly JournalEntry[],
  ofChildren: readonly string[] = [],
): RunRow["failedCleanUps"] {
  const noted = entries.filter((entry) => entry.kind === "defer" || (entry.unconfirmed ?? entry.failedCleanUps));
  const ending = row.parentCleansUp === true ? (row.end?.state ?? "completed") : undefined;
  const failures = [...ofChildren, ...cleanUpFailures([...foldJournal(noted).values()], ending)];
  const own = failures.map((message) => runErrorOf({ code: "L4104", message }));
  const messages = [...new Set([...(row.failedCleanUps ?? []), ...own.map(({ message }) => message)])];
  return messages.length === 0 ? undefined : messages.slice(-MAX_FAILED_CLEAN_UPS);
}

/** Returns the fields with which to release the run. A failed run's agents stay for inspection, until their manager ends them. */
export async function cleanUp(run: LoadedRun, ended: RunRow, end: RunEnd): Promise<Partial<RunRow>> {
  const journal = await openJournal(run);
  await cancelPending(run, journal, () => true);
  if (end.state !== "failed") await despawnAgents({ ...run, entries: journal.stored.entries });
  await leaveBudget(run.host, ended);
  const children = await stoppedChildren(run.host, journal.stored.entries);
  if (!Array.isArray(children)) return { wake: { watches: children.watches }, retry: children.retry };
  const failedCleanUps = failedCleanUpsOf(ended, journal.stored.entries, children);
  await reportToParent(run.host, { ...ended, failedCleanUps });
  await reportToSchedule(run.host.store, ended, end);
  await run.writeStatus(end.state === "completed" ? "completed" : "failed");
  await run.close();
  await run.host.identities.retire({ runId: run.row.runId });
  return { cleanedUp: true, retry: undefined, failedCleanUps };
}

/** If the run was revoked or its journal is damaged, opens it read-only: steps are then stopped without a record. */
async function openJournal(run: LoadedRun): Promise<OpenJournal> {
  try {
    return await run.journal();
  } catch (error) {
    if (!(error instanceof RunRevoked) && !isCode(error, ErrorCode.FailedPrecondition)) throw error;
    return { stored: await readJournal(run.host.store, run.row.runId, { skipDamage: true }) };
  }
}

/** Cancels the pending steps that the latest migration dropped, and records that it has been applied. */
export async function finishMigration(run: LoadedRun): Promise<void> {
  const { migration, runId } = run.row;
  if (migration === undefined) return;
  const { records } = run.host.store;
  const journal = await run.journal();
  // The new program may reach a dropped step again later, so only entries from before the migration are cancelled.
  const earlier = new Set(journal.stored.entries.slice(0, migration.entries));
  await cancelPending(run, journal, (entry) => earlier.has(entry) && migration.dropped.includes(keyOf(entry)), {
    dropped: true,
  });
  const spec = await records.require(runRecordKey("migration", runId, migration.id, "spec"), z.unknown());
  const status = { v: 1, appliedAt: run.host.now(), by: migration.by, observedSpecRevision: spec.revision };
  await records.tryCreate(runRecordKey("migration", runId, migration.id, "status"), status);
}

async function cancelPending(
  run: LoadedRun,
  { stored: { entries }, append }: OpenJournal,
  isSelected: (entry: JournalEntry) => boolean,
  fields: Partial<JournalEntry> = {},
): Promise<void> {
  const pending = [...foldJournal(entries).values()].filter((entry) => entry.state === "pending" && isSelected(entry));
  await mapConcurrent(pending.toReversed(), CONCURRENCY, async (entry) => {
    await stopStep({ ...run, entries }, entry);
    // Nothing here waits for the step's work, so a later clean-up can overtake it.
    const notes = STEPS.mayOutlastCancel(entry.kind) && entry.kind !== "child" && ({ unconfirmed: true } as const);
    const settled = {
      ...entry,
      ...fields,
      ...notes,
      state: "settled",
      status: "cancelled",
      endedAt: run.host.now(),
    } as const;
    await append?.(settled);
    recordStepSpan(run.row, settled);
  });
}
