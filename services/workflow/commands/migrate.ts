/**
 * Replaces the program of an unfinished run. An orphan is a recorded step that the new program does not reach, and
 * `overrides` names orphans that would block the migration but that the caller agrees to drop or repeat.
 *
 * Invariants
 * 1. The new program is checked against a journal that nobody is appending to, and takes effect with one write to the
 *    run's row, which fails if a host has claimed the run since.
 * 2. The row's `heldUntil` stops hosts from driving the run meanwhile. It expires, so a crash only delays the run.
 */
import {
  LanguageError,
  type MigrationPlan,
  foldJournal,
  planMigration,
} from "../../../shared/workflows/language/index.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { derivedId } from "../../../shared/checkpoints/rows.ts";
import { runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { type RunRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type { MigrateArgs, Migrated } from "../../../shared/workflows/contract/shapes.ts";
import { assertStartable } from "../../../shared/workflows/language/program.ts";
import type { HostContext } from "../context.ts";
import { undeliveredNotices } from "../effects/notices.ts";
import { readProgram, readRunState } from "../store/programs.ts";
import { waitForRow } from "../store/run-table.ts";
import { requireRun } from "./access.ts";
import { assertUnfinished } from "./control.ts";
import { assertNoRepeats } from "./repeats.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const HOLD_MS = 20_000;

type Plan = MigrationPlan & { readonly entries: number; readonly programHash: string };

export async function migrateRun(host: HostContext, caller: Caller, args: MigrateArgs): Promise<Migrated> {
  const { runId, dryRun = false } = args;
  const row = await requireRun(host, caller, runId);
  assertUnfinished(row);
  if (row.starterUid !== caller.uid) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      "only the starter of a run may migrate it, because the new program gets the starter's permissions",
      "fork the run instead",
    );
  }
  // Checking first means that an invalid migration never interrupts the run.
  let plan = await checkMigration(host, row, args);
  if (!dryRun) plan = await whileHeld(host, runId, (held) => apply(host, held, args));
  return { runId, programHash: plan.programHash, applied: !dryRun, orphans: plan.orphans.map(({ key }) => key) };
}

async function checkMigration(host: HostContext, row: RunRow, args: MigrateArgs): Promise<Plan> {
  const { source, overrides = [] } = args;
  const run = await readRunState(host.store, row);
  const undelivered = new Set(undeliveredNotices(run.journal).map(({ step }) => step));
  const notifies = [...foldJournal(run.journal)].filter(
    ([key, { kind }]) => kind === "notify" && !undelivered.has(key),
  );
  const program = host.compile(source, row.name, run.pins.languageVersion);
  assertStartable(program, run.pins.revision);
  const plan = await planMigration(program, run, {
    overrides,
    // The `notify` steps whose notices have all been delivered. As orphans, they do not block the migration.
    carried: notifies.map(([key]) => key),
  });
  const [first, ...others] = plan.errors;
  if (first !== undefined) throw new LanguageError(first, ...others);
  await assertNoRepeats(host, row, { run, program, orphans: plan.orphans, overrides });
  return { ...plan, entries: run.journal.length, programHash: program.hash };
}

/** Sets `heldUntil`, waits for the run's driver to release it, then calls `work`. */
async function whileHeld<T>(host: HostContext, runId: string, work: (row: RunRow) => Promise<T>): Promise<T> {
  const { table, stopping: signal } = host;
  const heldUntil = host.now() + HOLD_MS;
  await table.update(runId, () => ({ heldUntil }));
  try {
    const held = await waitForRow(table, runId, (row) => row.host === undefined, { timeoutMs: HOLD_MS, signal });
    if (held === undefined) throw runMoved();
    return await work(held);
  } finally {
    await table.update(runId, (row) => (row.heldUntil === heldUntil ? { heldUntil: undefined } : undefined));
  }
}

async function apply(host: HostContext, held: RunRow, args: MigrateArgs): Promise<Plan> {
  const { store, table } = host;
  const { runId, source, overrides = [] } = args;
  const plan = await checkMigration(host, held, args);
  const { programHash: fromHash, startedBy: actor } = held;
  const toHash = plan.programHash;
  const orphans = plan.orphans.map(({ key }) => key);
  const spec = { v: 1, run: runId, fromHash, toHash, consumedThrough: plan.consumedThrough, orphans, overrides, actor };
  const id = derivedId(spec);
  await store.workflow.tryCreate(workflowKey.program(runId, toHash), { ...(await readProgram(store, held)), source });
  await store.records.tryCreate(runRecordKey("migration", runId, id, "spec"), { ...spec, at: host.now() });
  const dropped = plan.orphans.filter(({ entry }) => entry.state === "pending").map(({ key }) => key);
  await table.update(runId, (row) => {
    assertUnfinished(row);
    if (row.fencingToken !== held.fencingToken || row.programHash !== fromHash) throw runMoved();
    // The new program may fix what paused the run. A run restored from a backup still needs an explicit resume.
    const paused = row.restored === true ? row.paused : undefined;
    return {
      programHash: toHash,
      migration: { id, by: actor, entries: plan.entries, dropped },
      paused,
      wake: undefined,
    };
  });
  return plan;
}

const runMoved = (): CotalError =>
  notExecuted(ErrorCode.Conflict, "the run continued while the migration was being checked", "try again");
