/** Ends the agents of failed runs, on any manager, when a new agent needs their share of its owner's quota. */
import { possibleActors } from "../../../shared/agents/contract/substitute-actor.ts";
import type { NameRow } from "../../../shared/agents/rows.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import type { AgentIdentities } from "../../../shared/daemon/managed-identities.ts";
import { isOverQuota } from "../../../shared/daemon/retention.ts";
import { isOver } from "../run-states.ts";
import type { RoutingContext } from "./access.ts";

type Context = Pick<RoutingContext, "state" | "fleet" | "identities" | "log">;

const CAUSE = { by: "manager", reason: "its workflow run failed, and its owner has reached the quota of agents" };

/** Like `identities.enrol`, but it reports the quota only once the owner has no such agent left. */
export async function enrolWithinQuota(
  context: Context,
  args: Parameters<AgentIdentities["enrol"]>[0],
): ReturnType<AgentIdentities["enrol"]> {
  const { spawner } = args;
  const tried = new Set<string>();
  for (;;) {
    try {
      return await context.identities.enrol(args);
    } catch (error) {
      // Only the replacement of an agent names no owner, and it takes that agent's share.
      if (!isOverQuota(error) || !("owner" in spawner)) throw error;
      const oldest = await oldestOfFailedRuns(context, spawner, tried);
      if (oldest === undefined) throw error;
      tried.add(oldest.agentId);
      await despawn(context, oldest);
    }
  }
}

async function oldestOfFailedRuns(
  { state }: Context,
  spawner: Principal,
  tried: ReadonlySet<string>,
): Promise<NameRow | undefined> {
  const oldestFirst = (await state.heldNames())
    .filter(
      (row) => row.owner === spawner.owner && !possibleActors(row).includes(spawner.actor) && !tried.has(row.agentId),
    )
    .toSorted((a, b) => (a.claimant?.gen ?? 0) - (b.claimant?.gen ?? 0));
  for (const row of oldestFirst) {
    const runId = row.claimant?.args.run;
    if (runId !== undefined && isOver(await state.runState(runId))) return row;
  }
  return undefined;
}

/** A manager that does not answer is passed over. */
async function despawn({ fleet, log }: Context, { manager, agentId, name }: NameRow): Promise<void> {
  const info = await fleet.call(manager, "despawn", { agentId, ...CAUSE }).catch((err: unknown) => {
    log.warn("Could not end a failed run's agent", { agent: name, manager, err });
    return undefined;
  });
  // The supervisor retries after this error, so a slow removal does not cost a second agent.
  if (info?.state === "stopping")
    throw notExecuted(ErrorCode.Unavailable, `waiting for ${name} to end, because of the quota of agents`, "wait");
}
