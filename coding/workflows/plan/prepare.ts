/** Creates a plan's worktree, and removes worktrees that hold no work. */
import { reserveManager } from "../lib/manager.ts";
import { type Change, prepareAndTestBase, tryToRemoveWorktree } from "../lib/worktrees.ts";
import { type Plan, WORKTREE, replaceTasks } from "./state.ts";
import { readPlan } from "./tasks.ts";

/** No agent is paid until the plan is valid, and the tests are known to run. Returns the commit that it starts from. */
export async function prepare(plan: Plan): Promise<Change> {
  const { givenTasks, repository, pr, route, coder, check } = plan.input;
  if (givenTasks !== null) await replaceTasks(plan, readPlan(givenTasks));
  // Its planner and its tasks reserve their own slots.
  await reserveManager({ repository, agents: 0, personas: [coder], check });
  if (pr) await cotal.call("manager", "repository", route, { name: "repository" });
  const base = await prepareAndTestBase(WORKTREE, coder, route, check);
  plan.base = base;
  const before = base.evidence.tests?.before;
  assert(before?.status !== "cannot-run", `the tests cannot run: ${before?.reason}`);
  return base;
}

/** An integration branch stays, because it may have work that has not been delivered. */
export async function removePlanWorktree(plan: Plan): Promise<void> {
  const mayHoldWork = plan.input.isIntegrated && plan.hasStarted;
  if (plan.base !== null && !mayHoldWork) await tryToRemoveWorktree(WORKTREE);
}
