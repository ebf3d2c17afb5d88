/**
 * Claims a run, advances it as far as it can go, and releases it.
 *
 * Invariants
 * 1. A host changes a run's row only while the row has the fencing token of its claim.
 * 2. The first `end` written to the row is final. It is written before the cleanup, which any host can repeat.
 * 3. A fault of the host never fails a run. The run is retried with backoff, or paused if retrying cannot help.
 */
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import type { JournalEntry } from "../../../shared/workflows/language/index.ts";
import type { Json } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { FIRST_CLAIM } from "../../../shared/workflows/rows/records.ts";
import { type RunEnd, type RunRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { endIfStopped } from "../effects/children.ts";
import { RETRY_BACKOFF, runErrorOf } from "../runs/failures.ts";
import { RunRevoked } from "../runs/admission.ts";
import { cleanUp, failedCleanUpsOf, finishMigration, runCleanUps } from "./clean-up.ts";
import { MAX_QUEUES, MIN_RUN_MS, createNextRun, holdNextRun } from "./continue.ts";
import { type Stop, executeRun } from "./execute.ts";
import { type LoadedRun, loadRun } from "../runs/loaded-run.ts";
import { endAsRevoked } from "../runs/revocations.ts";
import { reportEnd } from "../runs/report-end.ts";
import { APPLICATION } from "../application.ts";

/**
 * `seen` is the row that made the run due. Nothing happens if another host has claimed the run since.
 * While `othersAreQueued` reports other runs waiting, this one is released once its time slice has ended.
 */
export async function driveRun(host: HostContext, seen: RunRow, othersAreQueued: () => boolean): Promise<void> {
  const created = seen.host === host.id && seen.fencingToken === FIRST_CLAIM ? host.created.get(seen.runId) : undefined;
  host.created.delete(seen.runId);
  const claimed = created === undefined ? await claim(host, seen) : seen;
  if (claimed === undefined) return;
  if (seen.host !== undefined && seen.host !== host.id) host.telemetry.tookOver(seen.runId);
  const fields = await loadRun(host, claimed, created)
    .then((run) => advance(run, othersAreQueued))
    .catch((error: unknown) => afterFault(host, claimed, error));
  await host.table.update(claimed.runId, (row) => {
    if (row.fencingToken !== claimed.fencingToken) return undefined;
    // A run that ended meanwhile needs its cleanup now, whatever it was about to wait for.
    const needsCleanup = row.end !== undefined && claimed.end === undefined && fields.cleanedUp !== true;
    return { ...(needsCleanup ? {} : fields), host: undefined };
  });
}

function claim(host: HostContext, seen: RunRow): Promise<RunRow | undefined> {
  return host.table.update(seen.runId, (row) => {
    if (row.fencingToken !== seen.fencingToken || row.cleanedUp === true || row.paused !== undefined) return undefined;
    // `heldUntil` keeps a run unloaded while a migration is checked. Until that time, the run is claimed only to
    // release it from its previous host.
    const isHeld = row.heldUntil !== undefined && row.heldUntil > host.now();
    if (isHeld && row.host === undefined) return undefined;
    const heldUntil = isHeld ? row.heldUntil : undefined;
    return { host: host.id, fencingToken: row.fencingToken + 1, wake: undefined, heldUntil };
  });
}

/** Returns the fields with which to release the run. */
async function advance(run: LoadedRun, othersAreQueued: () => boolean): Promise<Partial<RunRow>> {
  const { host, row } = run;
  try {
    if (row.end !== undefined) return (await runCleanUps(run, othersAreQueued)) ?? (await cleanUp(run, row, row.end));
    const held = (await endIfStopped(host, row)) ? {} : await holdNextRun(host, row);
    if (held !== undefined) return held;
    host.telemetry.tasks?.loaded(row);
    await finishMigration(run);
    const executed = await executeRun(run, othersAreQueued);
    const { entries } = (await run.journal()).stored;
    const stop = executed.kind === "continued" ? await continueRun(run, executed.input, entries) : executed;
    if (stop.kind === "released") {
      await run.writeStatus("released");
      return { retry: undefined, migration: undefined, ...stop.fields };
    }
    // Only a caller cancels a run, and it has written the `end`.
    if (stop.end.state === "cancelled") return {};
    if (stop.output !== null) await storeOutput(run, stop.output);
    const end = (await APPLICATION?.completeEnd(row, stop.end, entries)) ?? stop.end;
    const ended = await endRun(host, row, end, failedCleanUpsOf(row, entries));
    if (ended === undefined) return {};
    reportEnd(host, ended, end, { output: stop.output, entries });
    return await cleanUp(run, ended, end);
  } finally {
    await run.close();
  }
}

async function continueRun(
  run: LoadedRun,
  input: Json,
  entries: readonly JournalEntry[],
): Promise<Exclude<Stop, { kind: "continued" }>> {
  const { host, row } = run;
  const dueAt = row.createdAt + MIN_RUN_MS;
  if (host.now() < dueAt) return { kind: "released", fields: { wake: { at: dueAt } } };
  const continuedAs = await createNextRun(run, input, failedCleanUpsOf(row, entries));
  const at = host.now();
  if (continuedAs !== undefined) return { kind: "ended", end: { state: "completed", at, continuedAs }, output: null };
  const message = `the run and those that it continues waited for more than ${MAX_QUEUES} events with \`since\``;
  return { kind: "ended", end: { state: "failed", at, error: { code: "L5006", message } }, output: null };
}

/** Keeps an existing output, which an earlier driver may have stored before it crashed. */
async function storeOutput({ host, row }: LoadedRun, output: unknown): Promise<void> {
  await host.store.workflow.tryCreate(workflowKey.output(row.runId, row.programHash), { output });
}

function endRun(
  host: HostContext,
  claimed: RunRow,
  end: RunEnd,
  failedCleanUps: RunRow["failedCleanUps"],
): Promise<RunRow | undefined> {
  return host.table.update(claimed.runId, (row) =>
    row.fencingToken === claimed.fencingToken && row.end === undefined ? { end, failedCleanUps } : undefined,
  );
}

async function afterFault(host: HostContext, row: RunRow, thrown: unknown): Promise<Partial<RunRow>> {
  const error = runErrorOf(toCotalError(thrown));
  if (thrown instanceof RunRevoked && row.end === undefined) {
    await endAsRevoked(host, row, thrown);
    return {};
  }
  host.telemetry.fault("drive a run", thrown, row.runId);
  const isPermanent = error.code === ErrorCode.FailedPrecondition || error.code === ErrorCode.BadRequest;
  if (isPermanent && row.end === undefined) return { paused: error };
  host.stalls.faulted(row.runId);
  const failures = row.retry?.failures ?? 0;
  return { wake: { at: host.now() + backoffDelay(RETRY_BACKOFF, failures) }, retry: { failures: failures + 1, error } };
}
