/**
 * Assigns a job, a run's worktree or a run's repository to one manager for good. The assignment is a launch row (`goaleff`) that is
 * already `settled`, so that no agent can be started for it.
 */
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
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
export async function place({ state }: RoutingContext, placed: Placed, instanceId: string): Promise<string> {
  const executor = { instanceId, processEpoch: 0 };
  const row = await state
    .placement(placed)
    .update((current) =>
      current === undefined
        ? { v: 1, phase: "settled", executor, attemptId: placed.goalId, ts: Date.now() }
        : undefined,
    );
  return row?.executor.instanceId ?? instanceId;
}
