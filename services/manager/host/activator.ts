/**
 * Starts and stops pool workers on demand (§13.6). It applies to agents whose persona has `stopWhenIdle`, and watches
 * the pools that their capabilities let them work on. A stopped agent keeps its identity, its name and its slot.
 *
 * Invariant: while the pools cannot be read, no agent is started or stopped.
 */
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import type { PoolInfo } from "../../../shared/pools/contract/commands.ts";
import { workerEndpointsOf } from "../../../shared/pools/contract/subjects.ts";
import type { Agent } from "./agent.ts";
import type { HostedAgents } from "./agents.ts";
import type { HostContext } from "./context.ts";

const POLL = { baseMs: 250, capMs: 2000 };

/** The total deliveries of an agent's pools, and when the agent was last needed or still starting. */
type Activity = { readonly deliveries: number; readonly at: number };

/** Resolves when the space closes. Never rejects. */
export async function activateOnDemand(
  { closing, log }: HostContext,
  agents: HostedAgents,
  readPools: () => Promise<PoolInfo[]>,
): Promise<void> {
  const activity = new WeakMap<Agent, Activity>();
  let hasFailed = false;
  for (let quietPolls = 0; !closing.aborted; quietPolls += 1) {
    const workers = agents
      .all()
      .filter(({ record }) => record.persona.stopWhenIdle !== undefined && record.automaticStandby === undefined);
    try {
      const pools = workers.length === 0 ? [] : await readPools();
      for (const agent of workers) if (adjust(agent, pools, activity)) quietPolls = 0;
      hasFailed = false;
    } catch (err) {
      if (!hasFailed && !closing.aborted) log.warn("Cannot read the work pools; retrying", { err });
      hasFailed = true;
    }
    await pause(backoffDelay(POLL, quietPolls), closing);
  }
}

/** Returns whether the agent was told to start or stop. */
function adjust(agent: Agent, all: readonly PoolInfo[], activity: WeakMap<Agent, Activity>): boolean {
  const { name, persona, standby, restart } = agent.record;
  const endpoints = workerEndpointsOf(persona.capabilities);
  const pools = all.filter(({ endpoint }) => endpoints.includes(endpoint));
  const isNeeded = pools.some(({ depth }) => depth > 0) || restart !== undefined;
  // An item that is queued and finished between two polls never shows in `depth`, but it raises this count.
  const deliveries = pools.reduce((sum, pool) => sum + pool.deliveries, 0);
  const [last, now] = [activity.get(agent), performance.now()];
  const isIdle = !isNeeded && agent.readyRunner !== undefined && last?.deliveries === deliveries;
  if (!isIdle) activity.set(agent, { deliveries, at: now });
  // `standby` is `on` while the agent is stopped, and `ending` while it starts again. `supervisor.ts` acts on it.
  const shouldChange = standby === "on" ? isNeeded : isIdle && now - last.at >= (persona.stopWhenIdle ?? Infinity);
  if (!shouldChange) return false;
  agent.context.log.info(isNeeded ? "Starting a worker on demand" : "Stopping an idle worker", { agent: name });
  agent.save({ standby: isNeeded ? "ending" : "on", standsByForTurn: undefined });
  return true;
}
