/**
 * Checks budgets between steps, because time passes and agents answer messages while a run is unloaded. Every host
 * checks every budget. Each check compares the agents with the stored question, so the next one corrects a late one.
 */
import pLimit from "p-limit";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { BudgetRef } from "../../../shared/workflows/rows/budget.ts";
import type { RunRow, Wake } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { type LoadedRun, loadRun } from "../driver/loaded-run.ts";
import { countAgent, limitsOf } from "./accounting.ts";
import { inspectAgent, liftSuspension, suspendAgent } from "./agents.ts";
import { reviewBudget } from "./question.ts";
import { changeBudget, readBudget } from "./store.ts";

const CHECK_INTERVAL_MS = pollInterval(5000);
const CONCURRENT_BUDGETS = 64;
const CONCURRENT_AGENTS = 8;

type Watched = {
  /** The runs that have agents. Only a run's own connection may ask the manager about them. */
  readonly loaded: Map<string, LoadedRun>;
  isChecking: boolean;
  /** A budget without agents or a question needs no check before `until`, unless one of its runs is loaded. */
  quiet?: { readonly runs: string; readonly until: number } | undefined;
};

/** Returns a function that starts the checks that are due, and says when to call it again. */
export function createBudgetMonitor(host: HostContext): () => Promise<Wake> {
  const watched = new Map<string, Watched>();
  const limit = pLimit(CONCURRENT_BUDGETS);
  const start = async (ref: BudgetRef, rows: readonly RunRow[]): Promise<void> => {
    const state: Watched = watched.get(ref.id) ?? { loaded: new Map(), isChecking: false };
    watched.set(ref.id, state);
    const runs = rows.map(({ runId, fencingToken }) => `${runId} ${fencingToken}`).join();
    if (state.isChecking || (state.quiet?.runs === runs && host.now() < state.quiet.until)) return;
    state.isChecking = true;
    const until = await limit(checkBudget, host, ref, rows, state.loaded).catch((error: unknown) => {
      if (!host.stopping.aborted) host.telemetry.fault("check a budget", error, ref.id);
      return 0;
    });
    state.quiet = rows.every((row) => row.host === undefined) ? { runs, until } : undefined;
    state.isChecking = false;
  };
  return async () => {
    const open = new Map<string, { readonly ref: BudgetRef; readonly rows: RunRow[] }>();
    for (const row of host.table.open()) {
      // A run that was restored from a backup has no identity until it is resumed.
      if (row.budget === undefined || row.end !== undefined || row.restored === true) continue;
      const found = open.get(row.budget.id) ?? { ref: row.budget, rows: [] };
      open.set(row.budget.id, found);
      found.rows.push(row);
    }
    // An unreachable manager must not delay the checks of other budgets.
    for (const { ref, rows } of open.values()) void start(ref, rows);
    for (const [id, { loaded, isChecking }] of watched) {
      if (open.has(id) || isChecking) continue;
      watched.delete(id);
      await Promise.all([...loaded.values()].map((run) => run.close()));
    }
    return { at: host.now() + CHECK_INTERVAL_MS };
  };
}

/** Returns the time before which nothing can change while the runs stay unloaded. */
async function checkBudget(
  host: HostContext,
  ref: BudgetRef,
  rows: readonly RunRow[],
  loaded: Map<string, LoadedRun>,
): Promise<number> {
  const agents = Object.entries((await readBudget(host, ref)).value.agents);
  const withAgents = rows.filter(({ runId }) => agents.some(([, { run }]) => run === runId));
  await keepLoaded(host, loaded, withAgents);
  const forEachAgent = (action: string, call: (run: LoadedRun, name: string) => Promise<unknown>): Promise<unknown> =>
    mapConcurrent(agents, CONCURRENT_AGENTS, async ([name, { run: runId }]) => {
      const run = loaded.get(runId);
      await (run && call(run, name))?.catch((error: unknown) => {
        const isOpen = host.table.cached(runId)?.end === undefined && !host.stopping.aborted;
        if (isOpen) host.telemetry.fault(action, error, runId);
      });
    });

  const found = new Map<string, AgentInfo | undefined>();
  await forEachAgent("read what an agent has used", async (run, name) =>
    found.set(name, await inspectAgent(run, name)),
  );
  if (found.size > 0) {
    await changeBudget(host, ref, (row) => {
      for (const [name, info] of found) {
        if (info === undefined) delete row.agents[name];
        else countAgent(row, ref.amounts, info);
      }
    });
  }
  const { checkpoint, value } = await reviewBudget(host, ref);
  await forEachAgent("suspend or continue an agent", async (run, name) => {
    const info = found.get(name);
    if (info === undefined || info.ended !== undefined) return;
    if (checkpoint !== undefined) await suspendAgent(run, name);
    else if (value.asked > 0 && info.state === "paused") await liftSuspension(run, name);
  });

  if (checkpoint !== undefined || Object.keys(value.agents).length > 0) return 0;
  const now = host.now();
  const time = limitsOf(value, ref.amounts, now).find(({ measure }) => measure === "timeMs");
  return time === undefined || value.countedTo === undefined ? Infinity : now + time.limit - time.spent;
}

async function keepLoaded(host: HostContext, loaded: Map<string, LoadedRun>, rows: readonly RunRow[]): Promise<void> {
  for (const [runId, run] of loaded) {
    if (rows.some((row) => row.runId === runId)) continue;
    loaded.delete(runId);
    await run.close();
  }
  for (const row of rows) if (!loaded.has(row.runId)) loaded.set(row.runId, await loadRun(host, row));
}
