/** Counts what a run's agents use against its budget, and suspends them while a person is asked. */
import { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { BudgetRow } from "../../../shared/workflows/rows/budget.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";
import { adoptAgent, countAgent, newAgent } from "./accounting.ts";
import { chargePeers } from "./peers.ts";
import { changeBudget } from "./store.ts";

const SUSPENDED = "its run is waiting for more budget";

/** Returns `undefined` if the manager does not know the agent, as happens some time after it has ended. */
export async function inspectAgent(run: LoadedRun, name: string): Promise<AgentInfo | undefined> {
  try {
    return AgentInfo.parse(
      (await (await run.client()).call(EndpointName.Manager, "inspect", { agent: { name } })).data,
    );
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return undefined;
    throw thrown;
  }
}

export async function suspendAgent(run: LoadedRun, name: string): Promise<void> {
  await (await run.client()).call(EndpointName.Manager, "suspend", { agent: { name }, reason: SUSPENDED });
}

/** Undoes `suspendAgent`. An agent that is paused for another reason stays paused. */
export async function liftSuspension(run: LoadedRun, name: string): Promise<void> {
  await (await run.client()).call(EndpointName.Manager, "suspend", { agent: { name }, reason: SUSPENDED, lift: true });
}

/** Counts everything that an agent uses, from its spawn. */
export async function trackSpawned(run: LoadedRun, name: string): Promise<void> {
  const { budget: ref, runId } = run.row;
  if (ref === undefined) return;
  const info = await inspectAgent(run, name);
  await changeBudget(run.host, ref, (row) => {
    row.agents[name] ??= newAgent(runId);
    if (info !== undefined) countAgent(row, ref.amounts, info);
  });
}

/** Counts what an agent uses from now on. A fork can prompt an agent that it has not spawned. */
export async function trackAdopted(run: LoadedRun, name: string): Promise<void> {
  const { budget: ref, runId } = run.row;
  const info = ref && (await inspectAgent(run, name));
  if (ref === undefined || info === undefined) return;
  await changeBudget(run.host, ref, (row) => {
    if (row.agents[name] === undefined) {
      row.agents[name] = { ...newAgent(runId), adoptedAt: run.host.now() };
      adoptAgent(row, ref.amounts, runId, info);
    }
    countAgent(row, ref.amounts, info);
  });
}

/** Counts the run's agents now instead of at the next check, because any of them may have worked on a request. */
export async function chargeOwnAgents(run: LoadedRun, agents: BudgetRow["agents"]): Promise<void> {
  for (const [name, { run: runId }] of Object.entries(agents)) {
    // The next check makes up for an outage of a manager.
    const info = runId === run.row.runId ? await inspectAgent(run, name).catch(() => undefined) : undefined;
    if (info !== undefined) await chargeAgent(run, info);
  }
}

/** Like `chargeAgent`, at the end of a turn. */
export async function chargeTurn(run: LoadedRun, info: AgentInfo, hasAnswered: boolean): Promise<void> {
  const { [info.name]: agent, ...others } = (await chargeAgent(run, info, hasAnswered))?.agents ?? {};
  if (agent?.peers !== undefined) await chargeOwnAgents(run, others);
}

/** `hasAnswered` says that the agent has just completed a turn. */
export async function chargeAgent(
  { host, row }: LoadedRun,
  info: AgentInfo,
  hasAnswered = false,
): Promise<BudgetRow | undefined> {
  const { budget: ref } = row;
  if (ref === undefined) return undefined;
  // This comes first, because `countAgent` forgets an agent that has ended.
  await chargePeers(host, row, info.name);
  return (await changeBudget(host, ref, (value) => countAgent(value, ref.amounts, info, hasAnswered))).value;
}
