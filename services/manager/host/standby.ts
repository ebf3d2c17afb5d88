/**
 * Stops an agent's processes until it is needed again. It keeps its identity, inbox, worktree and conversation.
 *
 * Invariant: such an agent holds no slot. It starts again once all that its run needs are free, or at once if
 * another agent of its run holds one. Otherwise the runs in all the slots could each wait for their second agent for ever.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { WAIT_MS } from "../host-api.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import { needsSlot } from "./slotless.ts";
import type { Occupant, Slots } from "./slots.ts";

/** False for a pool worker that `activator.ts` has stopped, which keeps its slot. */
export const isOnStandby = ({ standby, standsByForTurn }: AgentRecord): boolean =>
  standby === "on" && standsByForTurn === true;

export const automaticStandbyFields = (quietPosts: number) =>
  ({ standby: "on", standsByForTurn: true, automaticStandby: { quietPosts } }) as const;

export const holdingSlots = (agents: readonly Agent[]): Agent[] => agents.filter(({ record }) => !isOnStandby(record));

const hasStopped = ({ process }: Agent): boolean => process === undefined || process.exit !== undefined;

export async function enterStandby(agent: Agent): Promise<void> {
  const { name, state } = agent.info();
  const refusal = (why: string, next: string): Error =>
    notExecuted(ErrorCode.FailedPrecondition, `cannot put ${name} on standby: ${why}`, next);
  if (agent.context.environment !== undefined)
    throw refusal("an environment starts its agent only once", "despawn it instead");
  if (state === "starting" || state === "working" || state === "waiting")
    throw refusal(`it is ${state}`, "try again once it is idle");
  agent.save({ standby: "on", standsByForTurn: true, automaticStandby: undefined });
  agent.wakeRequest = undefined;
  await agent.until(() => hasStopped(agent), WAIT_MS);
}

export function occupantOf({ record, queuedSince, givesWay }: Agent): Occupant {
  const { agentId, goal, spawnedAt, automaticStandby } = record;
  // Work that has begun comes before new work, but the agent of a failed run comes last.
  const since = givesWay ? Infinity : spawnedAt;
  return {
    run: goal.args.run,
    isOnStandby: isOnStandby(record),
    sharesSlotsOfRun: automaticStandby !== undefined && !givesWay,
    wake: queuedSince === undefined ? undefined : { agentId, since },
  };
}

/** Queues an agent that is on standby for a slot. Callers repeat their request for as long as they want the agent. */
export function requestWake(agent: Agent): void {
  agent.activeAt = performance.now();
  if (isOnStandby(agent.record))
    agent.wakeRequest = { since: agent.queuedSince ?? Date.now(), repeatedAt: agent.activeAt };
}

/** Has the supervisor start a queued agent, if that is possible now. */
export function endStandby(agent: Agent, slots: Slots): void {
  // A runner that is still stopping must not be given the turn.
  if (agent.queuedSince === undefined || !hasStopped(agent)) return;
  if (needsSlot(agent.context, agent.record) && !slots.mayWake(occupantOf(agent))) return;
  agent.isWaking = agent.record.automaticStandby !== undefined;
  agent.save({ standby: "ending", standsByForTurn: undefined, automaticStandby: undefined });
  agent.wakeRequest = undefined;
}
