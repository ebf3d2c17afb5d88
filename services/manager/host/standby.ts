/**
 * Stops an agent's processes until it is needed again. It keeps its identity, inbox, worktree and conversation.
 *
 * Invariant: such an agent holds no slot. It starts again once all that its run has reserved are free, or at once if
 * another agent of its run holds one. Otherwise the runs in all the slots could each wait for their second agent for ever.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { WAIT_MS } from "../host-api.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import type { Slots } from "./slots.ts";

/** False for a pool worker that `activator.ts` has stopped, which keeps its slot. */
export const isOnStandby = ({ standby, standsByForTurn }: AgentRecord): boolean =>
  standby === "on" && standsByForTurn === true;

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
  agent.save({ standby: "on", standsByForTurn: true });
  await agent.until(() => hasStopped(agent), WAIT_MS);
}

/** Has the supervisor start an agent that is on standby, if that is possible now. Callers repeat their request. */
export function endStandby(agent: Agent, all: readonly Agent[], slots: Slots): void {
  // A runner that is still stopping must not be given the turn.
  if (!isOnStandby(agent.record) || !hasStopped(agent)) return;
  const { run } = agent.record.goal.args;
  const others = holdingSlots(all);
  const hasRunningPartner = run !== undefined && others.some(({ record }) => record.goal.args.run === run);
  // Other runs may have reserved this run's slots meanwhile.
  const needed = run === undefined ? 1 : slots.neededToResume(run);
  if (slots.free() >= needed || hasRunningPartner) agent.save({ standby: "ending", standsByForTurn: undefined });
  else agent.slotWantedAt = performance.now();
}
