/**
 * Refuses a fork that would reuse an undone step, repeat a child's changes or continue with a stopped agent, unless the
 * caller has accepted that.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { areConcurrent } from "../../../shared/workflows/language/engine/journal.ts";
import {
  type ForkPlan,
  type JournalEntry,
  childOf,
  foldJournal,
  keyOf,
} from "../../../shared/workflows/language/index.ts";
import { type Reuse, findUndos, hasChanged } from "./find-undos.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { readJournal } from "../store/journal-reader.ts";
import type { RunTable } from "../store/run-table.ts";
import { isOverridden, overrideFlag } from "./repeats.ts";
import { type RunWithJournal, isRetired, mayNeed, promptedAgents, stoppedBy } from "./stopped-agents.ts";

const MAX_LISTED = 10;

type Fork = {
  /** The original run, which must have been read before its journal. */
  readonly row: RunRow;
  readonly journal: readonly JournalEntry[];
  readonly step: string;
  readonly copied: readonly JournalEntry[];
  readonly adopted: ForkPlan["adopted"];
  readonly hasOtherProgram: boolean;
  readonly overrides: readonly string[];
};
type Hazard = { readonly key: string; readonly message: string; readonly advice: string };

export async function assertSafeFork(host: HostContext, fork: Fork): Promise<void> {
  const receives = fork.journal.some(({ kind }) => kind === "receive");
  if (receives && fork.copied.some(({ kind }) => kind === "signal" || kind === "receive")) {
    const next = "fork before its first signal, or start a new run";
    throw notExecuted(ErrorCode.FailedPrecondition, "a fork would not have the signals of this run", next);
  }
  const reuse = reuseAt(fork.journal, fork.step, fork.copied);
  const sharesWork = fork.copied.some(hasChanged) || fork.adopted.length > 0;
  const family = sharesWork ? await familyOf(host, fork) : [];
  const found = [
    ...(await undoneSteps(host, fork, family, reuse)),
    ...(await repeatedChildren(host, fork, reuse)),
    ...(await stoppedAgents(host, fork, family, reuse)),
  ];
  const hazards = found.filter(({ key }) => !isOverridden(key, fork.overrides));
  const [first] = hazards;
  if (first === undefined) return;
  const keys = new Set(hazards.map(({ key }) => (hazards.length > MAX_LISTED ? key.replace(/#.*/s, "") : key)));
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    first.message + (hazards.length > 1 ? ` (and ${hazards.length - 1} more)` : ""),
    `${first.advice}, or accept this with cotal run fork ${overrideFlag([...keys])}`,
  );
}

function reuseAt(journal: readonly JournalEntry[], step: string, copied: readonly JournalEntry[]): Reuse {
  const cut = journal.findIndex((entry) => keyOf(entry) === step);
  return {
    copied: new Set(copied.map(({ requestId }) => requestId)),
    earlier: new Set(journal.slice(0, cut).map(keyOf)),
    step,
  };
}

const journalOf = async ({ store }: HostContext, { runId }: RunRow): Promise<JournalEntry[]> =>
  (await readJournal(store, runId, { skipDamage: true })).entries;

async function undoneSteps(
  host: HostContext,
  { row, copied }: Fork,
  family: readonly RunWithJournal[],
  reuse: Reuse,
): Promise<Hazard[]> {
  if (!copied.some(hasChanged)) return [];
  const hazards = family.flatMap((run) => undosIn(run.row, run.journal, reuse));
  // To a parent's clean-ups, the reused steps of a child are one step that took effect.
  for (let link = row.parent; link !== undefined;) {
    const { run, step } = link;
    const parent = await host.table.read(run);
    const entries = parent === undefined ? [] : await journalOf(host, parent);
    const child = foldJournal(entries).get(step);
    if (parent === undefined || child === undefined) break;
    hazards.push(...undosIn(parent, [...entries, { ...child, status: "ok" }], reuseAt(entries, step, [child])));
    link = parent.parent;
  }
  return hazards;
}

function undosIn({ runId, end, cleanedUp }: RunRow, journal: readonly JournalEntry[], reuse: Reuse): Hazard[] {
  const isOver = end !== undefined && (end.state !== "cancelled" || cleanedUp === true);
  return findUndos(journal, isOver, reuse).map(({ cleanUp, step, hasRun }) => {
    const what = cleanUp.kind === "defer" ? "the clean-up" : "the catch or finally step";
    const effect = hasRun ? "has run and may have undone it" : "has yet to run and may undo it";
    return {
      key: keyOf(cleanUp),
      message: `the fork would reuse the step ${keyOf(step)}, but ${what} ${cleanUp.name} of run ${runId} ${effect}`,
      advice: `fork at the first step that ${cleanUp.name} undoes`,
    };
  });
}

/** Returns the other runs that are linked to this one by forks, and so may share its steps. */
export async function relativesOf(table: RunTable, origin: string): Promise<RunRow[]> {
  await table.catchUp();
  const links: (readonly [string, string])[] = [];
  for (const { runId, forkedFrom } of [...table.open(), ...table.indexed()])
    if (forkedFrom) links.push([runId, forkedFrom.run]);
  const family = new Set([origin]);
  const relatives: RunRow[] = [];
  for (const runId of family) {
    for (const linked of links.filter((link) => link.includes(runId)).flat()) family.add(linked);
    const relative = runId === origin ? undefined : await table.read(runId);
    if (relative !== undefined) relatives.push(relative);
  }
  return relatives;
}

async function familyOf(host: HostContext, fork: Fork): Promise<RunWithJournal[]> {
  const family: RunWithJournal[] = [fork];
  for (const row of await relativesOf(host.table, fork.row.runId))
    family.push({ row, journal: await journalOf(host, row) });
  return family;
}

async function stoppedAgents(
  host: HostContext,
  { row, copied, adopted, hasOtherProgram }: Fork,
  family: readonly RunWithJournal[],
  reuse: Reuse,
): Promise<Hazard[]> {
  const prompted = hasOtherProgram ? "unknown" : promptedAgents(family, reuse.copied);
  const spawns = copied.filter(({ kind, result }) => kind === "spawn" && adopted.some((handle) => handle === result));
  const hazards = new Map<string, Hazard>();
  const add = (spawn: JournalEntry, reason: string): void => {
    const key = keyOf(spawn);
    const step = spawn.name || key;
    const message = `the fork would continue with the agent of the step ${step}, but ${reason}`;
    hazards.set(key, { key, message, advice: `fork at or before the step ${step} to get a new agent` });
  };
  for (const spawn of spawns)
    if (mayNeed(row, spawn, prompted) && (await isRetired(host, row, spawn))) add(spawn, "that agent has ended");
  for (const run of family)
    for (const spawn of await stoppedBy(host, run, spawns, prompted)) add(spawn, `run ${run.row.runId} has stopped it`);
  return [...hazards.values()];
}

async function repeatedChildren(host: HostContext, { journal, step }: Fork, { copied }: Reuse): Promise<Hazard[]> {
  const hazards: Hazard[] = [];
  for (const [key, entry] of foldJournal(journal)) {
    const runId = childOf(entry);
    // To fork at or before a child that succeeded is to ask for it again.
    const isIntended = entry.status === "ok" && !areConcurrent(key, step);
    const change =
      runId && !isIntended && !copied.has(entry.requestId) ? await firstChange(host, runId, entry) : undefined;
    if (change === undefined) continue;
    const message = `the fork would start the child ${key} from its beginning, and repeat ${change}`;
    hazards.push({ key, message, advice: `see what it did with cotal run show ${runId} and fork that run instead` });
  }
  return hazards;
}

/** Describes the first change that the run of a `child` step, or one of its own children, made. */
async function firstChange(host: HostContext, runId: string, step: JournalEntry): Promise<string | undefined> {
  const row = await host.table.read(runId);
  const wasStarted = step.status === "ok" || step.error?.code === "L4103";
  if (row === undefined) return wasStarted ? `whatever the pruned run ${runId} changed` : undefined;
  for (const [key, entry] of foldJournal(await journalOf(host, row))) {
    const child = childOf(entry);
    if (child === undefined && hasChanged(entry)) return `the finished step ${key} of run ${runId}`;
    const change = child && (await firstChange(host, child, entry));
    if (change !== undefined) return change;
  }
  return row.end?.continuedAs && `whatever run ${runId} and its continuations changed`;
}
