/**
 * Replaces the agents that a moved run had on its former managers. A replacement has the same name and a new identity,
 * and is on standby until its next turn.
 *
 * Invariant: an agent is in `lostAgents` from before its identity is retired until its replacement has a record, so a
 * crash in between cannot lose it.
 */
import type { NameRow } from "../../../shared/agents/rows.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { WAIT_MS } from "../../../services/manager/host-api.ts";
import {
  agentIdOf,
  claimLaunch,
  claimName,
  retireAndReleaseName,
  retireIdentity,
} from "../../../services/manager/host/claims.ts";
import { planSpawn } from "../../../services/manager/host/spawn-plan.ts";
import type { AssignmentHost } from "./context.ts";
import type { Group, LostAgent } from "./rows.ts";
import type { TaskState } from "./store.ts";

export const MOVED = { state: "stopped", by: "manager", reason: "its task moved to another manager" } as const;

/** Has the agent of this name replaced if its run moves. */
export async function markAsLost({ assignments }: TaskState, row: NameRow): Promise<void> {
  if (row.state === "released" || row.claimant.args.run === undefined) return;
  const lost: LostAgent = { goal: row.claimant, secretDigest: row.secretDigest };
  await assignments.update(row.claimant.args.run, ({ lostAgents }) => ({
    lostAgents: { ...lostAgents, [row.name]: lost },
  }));
}

/** Marks the group's agents on these managers as lost. One that was ending, or whose run has ended, is only retired. */
async function markAgentsOn(host: AssignmentHost, group: Group, managers: readonly string[]): Promise<void> {
  const { state } = host;
  for (const { owner, name, manager, claimant } of await state.heldNames()) {
    const member = group.members.find(({ run }) => run === claimant?.args.run);
    if (member === undefined || !managers.includes(manager) || claimant?.args.on !== undefined) continue;
    // The list may be out of date.
    const row = await state.name(owner, name).read();
    if (row?.manager !== manager) continue;
    await state.assignments.assertCurrent(group.id, group.location.token);
    const isOver = row.state === "draining" || member.endedAt !== undefined;
    await (isOver ? retireAndReleaseName(host, row) : markAsLost(state, row));
  }
}

/** For a group that has come back to this manager: its agents here work in directories that are out of date. */
export async function endEarlierAgents(host: AssignmentHost, group: Group): Promise<void> {
  await markAgentsOn(host, group, [host.executor.instanceId]);
  for (const agent of host.agents.all()) {
    const { run, on } = agent.record.goal.args;
    if (on !== undefined || !group.members.some((member) => member.run === run)) continue;
    agent.end(MOVED);
    if (!(await agent.until(() => agent.isRemoved, WAIT_MS)))
      throw notExecuted(ErrorCode.Unavailable, `${agent.record.name} is still stopping`);
  }
}

export async function replaceAgents(host: AssignmentHost, group: Group): Promise<void> {
  const { assignments } = host.state;
  const others = group.location.formerManagers.filter((manager) => manager !== host.executor.instanceId);
  await markAgentsOn(host, group, others);
  const members = (await assignments.groups()).find(({ id }) => id === group.id)?.members ?? [];
  for (const { run, endedAt, lostAgents = {} } of members) {
    for (const [name, lost] of endedAt === undefined ? Object.entries(lostAgents) : []) {
      await host.agents.exclusively(() => replace(host, group, name, lost));
      await assignments.update(run, (row) => {
        const { [name]: marked, ...rest } = row.lostAgents ?? {};
        return marked?.secretDigest === lost.secretDigest ? { lostAgents: rest } : undefined;
      });
    }
  }
}

async function replace(
  host: AssignmentHost,
  { id, owner, location }: Group,
  name: string,
  lost: LostAgent,
): Promise<void> {
  const { agents, identities, state } = host;
  if (agents.all().some(({ record }) => record.owner === owner && record.name === name)) return;
  const goalId = digestHex(canonicalDigest([lost.goal.goalId, location.token]));
  const goal = { ...lost.goal, goalId, args: { ...lost.goal.args, name, resume: undefined } };
  const record = await planSpawn(host, goal);
  await state.assignments.assertCurrent(id, location.token);
  await claimLaunch(host, goal);
  await retireIdentity(identities, { ...lost, owner, name, agentId: agentIdOf(lost.goal) });
  if (await claimName(host, record, lost.secretDigest))
    agents.add({ ...record, isReplacement: true, hasBeenReady: true, standby: "on", standsByForTurn: true });
}
