/**
 * Checks budgets on a timer, because time passes and agents use tokens even while no step runs. A check adds up what
 * the agents have used. If a limit is reached, a checkpoint asks a person for more, and the agents are suspended until
 * it is answered.
 *
 * Every host checks every budget. If a slow host suspends or resumes an agent too late, the next check corrects that.
 */
import pLimit from "p-limit";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { BudgetRef } from "../../../shared/workflows/rows/budget.ts";
import type { RunRow, Wake } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { countAgent, limitsOf } from "./accounting.ts";
import { chargePeers } from "./peers.ts";
import { reviewBudget } from "./question.ts";
import { changeBudget, readBudget } from "./store.ts";
import { WatchedAgents } from "./watched-agents.ts";

const CHECK_INTERVAL_MS = pollInterval(5000);
const CONCURRENT_BUDGETS = 64;
const CONCURRENT_AGENTS = 8;

type WatchedBudget = {
  readonly agents: WatchedAgents;
  isChecking: boolean;
  /** Checks are skipped before `until`, unless `runsKey` changes because a run has started, ended or been loaded. */
  skip?: { readonly runsKey: string; readonly until: number } | undefined;
};

/** Returns a function that starts the checks that are due, and says when to call it again. */
export function createBudgetMonitor(host: HostContext): () => Promise<Wake> {
  const watched = new Map<string, WatchedBudget>();
  const limit = pLimit(CONCURRENT_BUDGETS);
  const checkIfDue = async (ref: BudgetRef, rows: readonly RunRow[]): Promise<void> => {
    const state: WatchedBudget = watched.get(ref.id) ?? { agents: new WatchedAgents(host), isChecking: false };
    watched.set(ref.id, state);
    const runsKey = rows.map(({ runId, fencingToken }) => `${runId} ${fencingToken}`).join();
    if (state.isChecking || (state.skip?.runsKey === runsKey && host.now() < state.skip.until)) return;
    state.isChecking = true;
    const until = await limit(checkBudget, host, ref, rows, state.agents).catch((error: unknown) => {
      if (!host.stopping.aborted) host.telemetry.fault("check a budget", error, ref.id);
      return 0;
    });
    const areAllUnloaded = rows.every((row) => row.host === undefined);
    state.skip = areAllUnloaded ? { runsKey, until } : undefined;
    state.isChecking = false;
  };
  return async () => {
    const open = budgetsInUse(host);
    // An unreachable manager must not delay the checks of other budgets.
    for (const { ref, rows } of open.values()) void checkIfDue(ref, rows);
    for (const [id, { agents, isChecking }] of watched) {
      if (open.has(id) || isChecking) continue;
      watched.delete(id);
      await agents.close();
    }
    return { at: host.now() + CHECK_INTERVAL_MS };
  };
}

/** Groups the unfinished runs by the ID of their budget. */
function budgetsInUse(host: HostContext): Map<string, { readonly ref: BudgetRef; readonly rows: RunRow[] }> {
  const budgets: ReturnType<typeof budgetsInUse> = new Map();
  for (const row of host.table.open()) {
    // A run that was restored from a backup has no identity until it is resumed.
    if (row.budget === undefined || row.end !== undefined || row.restored === true) continue;
    const budget = budgets.get(row.budget.id) ?? { ref: row.budget, rows: [] };
    budgets.set(row.budget.id, budget);
    budget.rows.push(row);
  }
  return budgets;
}

/** Returns when the budget next needs a check if its runs stay unloaded: 0 for the next round, `Infinity` for never. */
async function checkBudget(
  host: HostContext,
  ref: BudgetRef,
  rows: readonly RunRow[],
  watched: WatchedAgents,
): Promise<number> {
  const agents = Object.entries((await readBudget(host, ref)).value.agents);
  const forEachAgent = (action: string, call: (run: RunRow, name: string) => Promise<unknown>): Promise<unknown> =>
    mapConcurrent(agents, CONCURRENT_AGENTS, async ([name, { run: runId }]) => {
      const run = rows.find((row) => row.runId === runId);
      await (run && call(run, name))?.catch((error: unknown) => {
        const isOpen = host.table.cached(runId)?.end === undefined && !host.stopping.aborted;
        if (isOpen) host.telemetry.fault(action, error, runId);
      });
    });

  const found = new Map<string, AgentInfo | undefined>();
  await forEachAgent("read what an agent has used", async (run, name) => {
    await chargePeers(host, run, name);
    found.set(name, await watched.inspect(run, name));
  });
  if (found.size > 0) {
    await changeBudget(host, ref, (row) => {
      for (const [name, info] of found) {
        if (info === undefined) delete row.agents[name];
        else countAgent(row, ref.amounts, info);
      }
    });
  }
  const { checkpoint, value } = await reviewBudget(host, ref);
  const isAwaitingAnswer = checkpoint !== undefined;
  const mayHaveSuspended = value.asked > 0;
  await forEachAgent("suspend or continue an agent", async (run, name) => {
    const info = found.get(name);
    if (info === undefined || info.ended !== undefined) return;
    if (isAwaitingAnswer) await watched.suspend(run, name);
    else if (mayHaveSuspended && info.state === "paused") await watched.liftSuspension(run, name);
  });
  const remaining = Object.keys(value.agents);
  await (remaining.length === 0 ? watched.close() : watched.closeUnused(remaining));

  if (isAwaitingAnswer || remaining.length > 0) return 0;
  // Without agents, only the time limit can be reached, and only while time is being counted.
  const now = host.now();
  const time = limitsOf(value, ref.amounts, now).find(({ measure }) => measure === "timeMs");
  return time === undefined || value.countedTo === undefined ? Infinity : now + time.limit - time.spent;
}
