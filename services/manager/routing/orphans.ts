/**
 * Repairs agent names that are claimed in the shared state but have no record on a manager's disk.
 *
 * If a manager crashed between claiming a name and writing the record, the name is released. If a backup was restored
 * without the manager's data directory, the agents are started again with new conversations.
 */
import { possibleActors } from "../../../shared/agents/contract/substitute-actor.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { NameRow } from "../../../shared/agents/rows.ts";
import type { HostedAgents } from "../host/agents.ts";
import { retireAndReleaseName } from "../host/claims.ts";
import type { HostContext } from "../host/context.ts";
import { planSpawn } from "../host/spawn-plan.ts";
import { automaticStandbyFields } from "../host/standby.ts";
import type { RoutingContext } from "./access.ts";

type RunningRow = Extract<NameRow, { state: "live" | "preserved" | "relaunching" }>;

/** How long after a restore an agent is left to its own manager, which has its conversation. */
const GRACE_MS = pollInterval(30_000);

/** Returns a function that makes one pass over the names. */
export function orphanRepair(
  context: HostContext,
  agents: HostedAgents,
  { state, fleet, runs }: RoutingContext,
): () => Promise<void> {
  const { files, executor, log } = context;
  const startedAt = performance.now();

  /**
   * An agent that has not ended, but whose lifecycle no longer has an ACL row, must come from a backup.
   * `capabilitiesOf` returns `undefined` if that row is missing.
   */
  const isRestored = async (row: RunningRow): Promise<boolean> => {
    const { owner, agentId, lifecycleUid: uid } = row;
    if (agents.ended(agentId) !== undefined) return false;
    for (const actor of possibleActors(row))
      if ((await state.capabilitiesOf({ principal: { owner, actor }, uid })) !== undefined) return false;
    return true;
  };

  /** The auth service accepts only the first new secret for a restored agent, so at most one manager starts it. */
  const recreate = async ({ claimant, name, lifecycleUid }: RunningRow): Promise<void> => {
    if (context.capacity === 0) return;
    const record = { ...(await planSpawn(context, claimant)), name, uids: [lifecycleUid], hasBeenReady: true };
    const hasSlot = agents.roomFor(record) > 0;
    // Waiting runs can have many more agents than there are slots.
    if (!hasSlot && claimant.args.run === undefined) return;
    agents.add(hasSlot ? record : { ...record, ...automaticStandbyFields(0) });
  };

  const repairOwn = async ({ owner, name }: NameRow): Promise<void> => {
    const row = await state.name(owner, name).read();
    if (row?.manager !== executor.instanceId || files.has(row.agentId)) return;
    await (isRunning(row) && (await isRestored(row)) ? recreate(row) : retireAndReleaseName(context, row));
  };

  const repairOther = async (row: NameRow): Promise<void> => {
    if (performance.now() - startedAt < GRACE_MS || !isRunning(row) || !(await isRestored(row))) return;
    // An agent from a user's own machine is never moved to this one.
    if ((await state.remote(row.manager)) !== undefined) return;
    // The agent of a run that can move follows its worktree.
    if ((await runs?.movableRunOf(row.claimant.caller)) !== undefined) return;
    // Start the agent here only if its own manager does not answer.
    const { answers } = await fleet.gather("status", null, { owner: row.owner, only: row.manager });
    if (answers.length === 0) await agents.exclusively(() => recreate(row));
  };

  return async () => {
    for (const row of await state.heldNames()) {
      if (files.has(row.agentId) || context.closing.aborted) continue;
      const repair = row.manager === executor.instanceId ? agents.exclusively(() => repairOwn(row)) : repairOther(row);
      await repair.catch((err: unknown) => log.warn("Could not recover an agent", { agent: row.name, err }));
    }
  };
}

const isRunning = (row: NameRow): row is RunningRow => ["live", "preserved", "relaunching"].includes(row.state);
