/**
 * Assigns a job, a run's worktree or a run's repository to one manager for good. The assignment is a launch row (`goaleff`) that is
 * already `settled`, so that no agent can be started for it.
 */
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import type { LaunchRow, SpawnGoal } from "../../../shared/agents/rows.ts";
import type { RoutingContext } from "./access.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export type Placed = Omit<SpawnGoal, "args">;

/** A worktree is stored like a goal of its run. No real goal has this id, since a run's goal ids are shorter. */
export const placedWorktree = ({ principal, uid }: Caller, name: string): Placed => ({
  caller: { principal, uid },
  goalId: digestHex(digestOf(name)),
  gen: 1,
});

/** The manager of the repository that a run has chosen. No worktree's name has a space. */
export const placedRun = (run: Caller): Placed => placedWorktree(run, "the repository");

export async function readPlacement({ state }: RoutingContext, placed: Placed): Promise<string | undefined> {
  return (await state.placement(placed).read())?.executor.instanceId;
}

/** Returns the manager that was assigned first. */
export async function place(context: RoutingContext, placed: Placed, instanceId: string): Promise<string> {
  return (await createRow(context, placed, instanceId, placed.goalId)).executor.instanceId;
}

/** Like `place`, for work that several managers may attempt. Returns the first attempt's id. */
export async function placeAttempt(
  context: RoutingContext,
  placed: Placed,
  instanceId: string,
  attemptId: string,
): Promise<string> {
  return (await createRow(context, placed, instanceId, attemptId)).attemptId;
}

async function createRow(
  { state }: RoutingContext,
  placed: Placed,
  instanceId: string,
  attemptId: string,
): Promise<LaunchRow> {
  const row: LaunchRow = {
    v: 1,
    phase: "settled",
    executor: { instanceId, processEpoch: 0 },
    attemptId,
    ts: Date.now(),
  };
  return (await state.placement(placed).update((current) => (current === undefined ? row : undefined))) ?? row;
}
