/**
 * Runs a loaded run's program until it ends, has nothing to do but wait, or must be released early, for example at
 * shutdown or to make room for a queued run.
 *
 * Invariant: for a shutdown or a migration, calls in progress get time to finish and no new one starts. The next driver
 * fetches the reply of a call that is cut off, but not every service supports that.
 */
import {
  type Diagnostic,
  type JournalEntry,
  type RunResult,
  execute,
  foldJournal,
  unfinishedCleanUps,
} from "../../../shared/workflows/language/index.ts";
import type { Json } from "../../../shared/core/contract/canonical.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { type RunEnd, type RunRow, type Wake, requesterOfRun } from "../../../shared/workflows/rows/runs.ts";
import type { RunError } from "../../../shared/workflows/contract/shapes.ts";
import { trackWork } from "./timed-work.ts";
import { createDispatcher } from "../effects/dispatcher.ts";
import { runErrorOf } from "../runs/failures.ts";
import { pinsOf } from "../store/programs.ts";
import { recordStepSpan } from "../tracing.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";
import { createRunLog } from "./run-log.ts";
import { timeToFinishCalls } from "./shutdown.ts";

const CHECK_INTERVAL_MS = 25;
/** A run that has been loaded this long is released at its next wait, however short, if other runs are queued. */
const TIME_SLICE_MS = 2000;
const MIGRATION_DRAIN_MS = 5000;
/** A journal is held in memory while its run is loaded. */
const MAX_JOURNAL_BYTES = 64 * 1024 * 1024;
const JOURNAL_FULL: RunError = {
  code: "L5006",
  message: "the run's journal has grown beyond 64 MiB",
  next: "return smaller results from steps, or split the work into several runs",
};
/**
 * A watch names a message whose arrival wakes an unloaded run. A run with more watches than this would outgrow its row,
 * so it stays loaded.
 */
const MAX_STORED_WATCHES = 1000;

/** Why execution stopped. A `released` run is unloaded but not finished, and `fields` are changes to its row. */
export type Stop =
  | { readonly kind: "ended"; readonly end: RunEnd; readonly output: Json }
  | { readonly kind: "continued"; readonly input: Json }
  | { readonly kind: "released"; readonly fields: Partial<RunRow> };

/** Releases the run without a wake condition, so it can be claimed again at once. */
const GIVE_WAY: Stop = { kind: "released", fields: {} };

/** For a run that has already been cancelled, only the clean-ups are performed. */
export async function executeRun(run: LoadedRun, othersAreQueued: () => boolean): Promise<Stop> {
  const { host, row } = run;
  const [journal, { source, input }] = await Promise.all([run.journal(), run.program()]);
  const dispatcher = createDispatcher({ ...run, entries: journal.stored.entries });
  const countTime = await trackWork(run, journal.stored.entries);
  const log = createRunLog(host, row.runId);
  const stopped = Promise.withResolvers<void>();
  const sliceEndsAt = host.now() + TIME_SLICE_MS;
  let decision: Stop | undefined;
  let drainUntil: number | undefined;

  // A call is sent only after its pending entry is stored, so withholding that entry keeps it from starting.
  const append = (entry: JournalEntry): Promise<void> =>
    (drainUntil !== undefined || host.stopping.aborted) && startsCall(entry)
      ? stopped.promise.then(() => Promise.reject(new Error("the run was released")))
      : journal.append(entry).then(() => {
          recordStepSpan(row, entry);
          return countTime?.(entry);
        });
  const execution = execute(
    host.compile(source, row.name, run.spec.pins.languageVersion),
    {
      runId: row.runId,
      pins: pinsOf(run.spec, row),
      input,
      requester: requesterOfRun(row),
      parentCleansUp: row.parentCleansUp,
      journal: [...journal.stored.entries],
    },
    { ...dispatcher.effects, now: host.now, append, log: log.add },
  );
  let isCancelled = row.end !== undefined;
  if (isCancelled) execution.cancel();
  const decide = (): Stop | undefined => {
    const current = host.table.cached(row.runId);
    if (current?.fencingToken !== row.fencingToken) return GIVE_WAY;
    if (current.end !== undefined && !isCancelled) {
      // Releasing the run would interrupt a clean-up that has already started.
      if (current.end.state !== "cancelled" || !awaitsCleanUp(row, journal.stored.entries)) return GIVE_WAY;
      isCancelled = true;
      execution.cancel();
    }
    if (journal.stored.bytes > MAX_JOURNAL_BYTES) return failed(JOURNAL_FULL, host.now());
    if (host.stopping.aborted) drainUntil ??= host.now() + timeToFinishCalls(host.settings.drainMs);
    // `heldUntil` is set while a migration is checked.
    if (current.heldUntil !== undefined) drainUntil ??= host.now() + MIGRATION_DRAIN_MS;
    if (drainUntil !== undefined) {
      return (journal.isIdle() && !dispatcher.isCalling()) || host.now() > drainUntil ? GIVE_WAY : undefined;
    }
    const idle = dispatcher.idleState(execution.waiting());
    if (idle === undefined) return undefined;
    const { wake, since, retry } = idle;
    if (shouldUnload(wake, since, host.now(), host.settings.unloadMs))
      return { kind: "released", fields: { wake, retry } };
    return host.now() > sliceEndsAt && othersAreQueued() ? GIVE_WAY : undefined;
  };
  const check = (): void => {
    decision ??= decide();
    if (decision === undefined) return;
    execution.release();
    stopped.resolve();
  };
  const timer = setInterval(check, CHECK_INTERVAL_MS);
  const stopListening = host.table.onChange(row.runId, () => setImmediate(check));
  const result = await execution.result;
  clearInterval(timer);
  stopListening();
  await Promise.all([dispatcher.close(), log.flush()]);
  return result.state === "released" && decision !== undefined ? decision : stopOf(result, row, host.now());
}

/** Reloading costs a replay, so a run stays loaded if its timer is due soon or it has only just begun to watch. */
function shouldUnload({ at = Infinity, watches = [] }: Wake, since: number, now: number, unloadMs: number): boolean {
  if (at - now <= unloadMs || watches.length > MAX_STORED_WATCHES) return false;
  return watches.length === 0 || now - since >= unloadMs;
}

function stopOf(result: RunResult, { parent }: RunRow, at: number): Stop {
  if (result.state === "completed" && result.continued) return { kind: "continued", input: result.continued.input };
  if (result.state === "completed") return { kind: "ended", end: { state: "completed", at }, output: result.output };
  if (result.state === "cancelled") return { kind: "ended", end: { state: "cancelled", at }, output: null };
  if (result.state === "failed") return failed(errorOf(result.error), at, parent && result.thrown);
  if (result.cause !== undefined) throw toCotalError(result.cause);
  return { kind: "released", fields: { paused: errorOf(result.error) } };
}

/** Whether the engine must cancel the run's steps, because a clean-up of the run or of its parent follows. */
export const awaitsCleanUp = ({ parentCleansUp }: RunRow, entries: readonly JournalEntry[]): boolean =>
  unfinishedCleanUps(entries).length > 0 ||
  (parentCleansUp === true && [...foldJournal(entries).values()].some(({ state }) => state === "pending"));

const startsCall = ({ kind, state, cancelledAt }: JournalEntry): boolean =>
  kind === "call" && state === "pending" && cancelledAt === undefined;

const failed = (error: RunError, at: number, thrown?: RunEnd["thrown"]): Stop => ({
  kind: "ended",
  end: { state: "failed", at, error, thrown },
  output: null,
});

function errorOf({ code, message, fix, line, frame }: Diagnostic): RunError {
  return { ...runErrorOf({ code, message, next: fix }), line, frame };
}
