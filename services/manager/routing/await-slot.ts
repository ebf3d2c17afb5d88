/** The action `await-slot`: queues a run's spawn with every manager that could take it, until one holds a slot for it. */
import type { CustomSpawnArgs } from "../../../shared/agents/contract/manager-shapes.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { ActionContext } from "../../../shared/endpoints/server/handlers.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient } from "../errors.ts";
import type { RoutingContext } from "./access.ts";
import { noCapacityError, poll } from "./goals.ts";
import { placedWorktree, readPlacement } from "./placement.ts";
import { queuePollMs } from "./queue-poll.ts";
import { resolveManager } from "./remotes.ts";

/** Has no deadline of its own. The workflow host cancels the goal when the run has waited long enough. */
export async function awaitSlot(
  context: RoutingContext,
  args: CustomSpawnArgs,
  action: ActionContext,
): Promise<Record<string, never>> {
  const { principal, uid } = action.caller;
  const { owner } = principal;
  const { run, name } = args;
  if (run === undefined || name === undefined || runActor(run) !== principal.actor)
    throw notExecuted(
      ErrorCode.PermissionDenied,
      "only a workflow run can wait for a slot, for a named agent of its own",
    );
  const goal: SpawnGoal = { caller: { principal, uid }, goalId: action.goalId, gen: action.seq, args };
  const queuedAt = new Set<string>();
  const attempt = async (): Promise<string | undefined> => {
    const only = await eligibleManagers(context, goal);
    const { answers, failures } = await context.fleet.gather(
      "queueSpawn",
      { goal, since: action.acceptedAt },
      { owner, only },
    );
    for (const { manager } of answers) queuedAt.add(manager);
    const withRoom = answers.find(({ result }) => result.slot === "free");
    if (withRoom !== undefined) return withRoom.manager;
    const positions = answers.flatMap(({ result }) => (result.slot === "later" ? [result.ahead] : []));
    if (positions.length === 0 && !failures.some(({ error }) => isTransient(error))) throw noCapacityError();
    await pause(queuePollMs(Math.min(...positions)), action.signal);
    return undefined;
  };
  try {
    queuedAt.delete((await poll(attempt, Infinity, action.signal)) ?? "");
    return {};
  } finally {
    // A manager that misses this drops the spawn from its queue by itself.
    await Promise.allSettled(
      [...queuedAt].map((manager) => context.fleet.call(manager, "dequeueSpawn", { run, name })),
    );
  }
}

/** The managers among which `spawn` chooses, or `undefined` for all. */
async function eligibleManagers(
  context: RoutingContext,
  goal: SpawnGoal,
): Promise<string | readonly string[] | undefined> {
  const [{ caller }, { on, worktree }] = [goal, goal.args];
  if (on !== undefined) return resolveManager(context, caller.principal.owner, on);
  if (worktree === undefined) return context.runs?.managersOf(caller);
  const assigned = (await context.runs?.movableRunFor(goal))?.manager;
  return (
    assigned ?? (await readPlacement(context, placedWorktree(caller, worktree))) ?? context.runs?.managersOf(caller)
  );
}
