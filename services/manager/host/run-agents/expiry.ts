/** Ends the agents of failed runs once they have been kept long enough, or when there are too many. */
import { isOver } from "../../run-states.ts";
import type { Agent } from "../agent.ts";
import type { HostContext } from "../context.ts";
import type { HostedRun } from "./hosted-runs.ts";
import { MAX_FAILED_AGENTS, keptUntil } from "./limits.ts";

type Kept = { readonly agent: Agent; readonly runId: string; readonly until: number };

export async function expireAgents(context: HostContext, runs: readonly HostedRun[]): Promise<void> {
  const kept: Kept[] = [];
  for (const run of runs) {
    for (const agent of run.agents) {
      if (run.isOver !== (agent.record.runEndedAt !== undefined))
        agent.save({ runEndedAt: run.isOver ? Date.now() : undefined });
      const until = keptUntil(context, agent.record.runEndedAt);
      if (until !== undefined) kept.push({ agent, runId: run.runId, until });
    }
  }
  const end = async ({ agent, runId }: Kept, why: string): Promise<void> => {
    // The run may have been forked since its state was read.
    if (isOver(await context.state.runState(runId)))
      agent.end({ by: "manager", state: "stopped", reason: `its workflow run failed, and ${why}` });
  };
  const now = Date.now();
  for (const expired of kept.filter(({ until }) => until <= now)) await end(expired, "the time to inspect it is over");
  for (const excess of beyondLimit(kept.filter(({ until }) => until > now)))
    await end(excess, `its manager keeps only ${MAX_FAILED_AGENTS} such agents`);
}

/** Returns the oldest of the owners who have the most, so that one failing schedule does not displace everyone's. */
function beyondLimit(kept: readonly Kept[]): Kept[] {
  const countByOwner = new Map<string, number>();
  const ranked: { readonly entry: Kept; readonly rank: number }[] = [];
  for (const entry of kept.toSorted((a, b) => b.until - a.until)) {
    const { owner } = entry.agent.record;
    const rank = (countByOwner.get(owner) ?? 0) + 1;
    countByOwner.set(owner, rank);
    ranked.push({ entry, rank });
  }
  return ranked
    .toSorted((a, b) => a.rank - b.rank)
    .slice(MAX_FAILED_AGENTS)
    .map(({ entry }) => entry);
}
