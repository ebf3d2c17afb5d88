/** Groups this manager's agents by their workflow runs, and follows what those runs are doing. */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import { type RunState, isOver } from "../../run-states.ts";
import type { Agent } from "../agent.ts";
import type { HostedAgents } from "../agents.ts";
import type { HostContext } from "../context.ts";
import { REPAIR_MS } from "../maintenance.ts";
import { holdingSlots } from "../standby.ts";

const READ_CONCURRENCY = 8;

export type HostedRun = {
  readonly runId: string;
  /** Includes the agents that the run's own agents have spawned here. */
  readonly agents: readonly Agent[];
  /** That of its forks, if one of them has continued with its agents. */
  readonly phase: RunState["own"];
  /** Whether the run and all its forks have ended. */
  readonly isOver: boolean;
  /** For how long neither its agents nor its commands have worked here. */
  readonly idleMs: number;
};

/** The returned function takes how old the state of a run with running agents may be. Other runs are read rarely. */
export function runReader(context: HostContext, hosted: HostedAgents): (maxAgeMs: number) => Promise<HostedRun[]> {
  const states = new Map<string, RunState & { readonly readAt: number }>();
  const idleTimeOf = idleTimer(context);
  return (maxAgeMs) => {
    const groups = groupByRun(hosted.all().filter(({ record }) => record.end === undefined));
    for (const runId of states.keys()) if (!groups.has(runId)) states.delete(runId);
    return mapConcurrent([...groups], READ_CONCURRENCY, async ([runId, agents]) => {
      const isInUse = holdingSlots(agents).length > 0 || agents.some(({ queuedSince }) => queuedSince !== undefined);
      let state = states.get(runId);
      if (state === undefined || performance.now() - state.readAt >= (isInUse ? maxAgeMs : REPAIR_MS))
        state = { readAt: performance.now(), ...(await context.state.runState(runId)) };
      states.set(runId, state);
      const isAdopted = state.own === "ended" && agents.some(({ record }) => record.adoptedBy !== undefined);
      const idleMs = Math.min(...agents.map((agent) => idleTimeOf(agent, runId)));
      const phase = isAdopted ? state.forks : state.own;
      for (const agent of agents) agent.givesWay = phase === "ended";
      return { runId, agents, phase, isOver: isOver(state), idleMs };
    });
  };
}

function groupByRun(agents: readonly Agent[]): Map<string, Agent[]> {
  const byUid = new Map(agents.flatMap((agent) => agent.record.uids.map((uid) => [uid, agent] as const)));
  const runOf = (agent: Agent | undefined): string | undefined =>
    agent && (agent.record.goal.args.run ?? runOf(byUid.get(agent.record.goal.caller.uid)));
  const groups = new Map<string, Agent[]>();
  for (const agent of agents) {
    const run = runOf(agent);
    if (run !== undefined) groups.set(run, [...(groups.get(run) ?? []), agent]);
  }
  return groups;
}

function idleTimer({ agentWorktrees }: HostContext): (agent: Agent, runId: string) => number {
  /** A turn can begin and end between two calls. */
  const turnsSeen = new WeakMap<Agent, number | undefined>();
  return (agent, runId) => {
    const { standby, suspension, adoptedBy = runActor(runId) } = agent.record;
    if (standby !== "on") {
      const status = agent.readyRunner?.status();
      const isSuspended = status?.state === "paused" && suspension !== undefined;
      const isIdle = (status?.state === "idle" || isSuspended) && status.turns === turnsSeen.get(agent);
      if (!isIdle || agent.viewers > 0 || agentWorktrees.isWorking(adoptedBy)) agent.activeAt = performance.now();
      turnsSeen.set(agent, status?.turns);
    }
    return performance.now() - agent.activeAt;
  };
}
