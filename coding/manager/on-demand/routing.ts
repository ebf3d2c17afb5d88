/**
 * Stands in for `../routing/start.ts`, and loads it at the first command of a task, or once the space has a task.
 *
 * Invariant: a question about a run is answered here only if the store has no row that ties the run to a manager.
 */
import { WORKSPACE_CLUSTER } from "../../contract/workspace.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { Handler, HandlerTable, Handlers } from "../../../shared/endpoints/server/handlers.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import type { ApplicationRouting } from "../../../services/manager/extension.ts";
import { SAMPLE_MS, repeatMaintenance } from "../../../services/manager/host/maintenance.ts";
import type { RoutingContext } from "../../../services/manager/routing/access.ts";
import { placedRun, readPlacement } from "../../../services/manager/routing/placement.ts";
import type { RunManagers } from "../../../services/manager/routing/run-managers.ts";
import { assertMayWatch, gatherProgress, listWorktrees } from "../routing/reads.ts";
import type { CodingSettings } from "../settings.ts";
import type { Telemetry } from "../telemetry.ts";
import { AssignmentProbe } from "./assignment-probe.ts";
import { Lazy } from "./lazy.ts";

type Context = RoutingContext & { readonly tasks: Lazy<ApplicationRouting>; readonly assignments: AssignmentProbe };

export function routingOnDemand(
  routing: RoutingContext,
  settings: CodingSettings,
  telemetry: Telemetry,
): ApplicationRouting {
  const tasks = new Lazy(async () => {
    const { routeTasks } = await import("../routing/start.ts");
    const loaded = routeTasks(routing, settings, telemetry);
    loaded.start();
    return loaded;
  });
  const assignments = new AssignmentProbe(routing.state.records);
  const context = { ...routing, tasks, assignments };
  return {
    runs: runManagers(context),
    handlers: handlers(context),
    wrapOperations: (operations) => ({
      ...operations,
      progress: (args) => (tasks.value?.wrapOperations(operations) ?? operations).progress(args),
    }),
    start: () => {
      telemetry.sampleStranded(0);
      // Every manager watches for the stranded tasks of the others.
      void repeatMaintenance(routing, SAMPLE_MS, async () => {
        await tasks.getIf(() => assignments.poll());
      });
    },
  };
}

function handlers(context: Context): HandlerTable {
  const { tasks, assignments } = context;
  const forward =
    (name: string): Handler =>
    async (args, call) =>
      (await tasks.get()).handlers[name]?.(args, call);
  const forwarded = Object.fromEntries(WORKSPACE_CLUSTER.commands.map(({ name }) => [name, forward(name)]));
  const loaded = forwarded as unknown as Handlers<typeof WORKSPACE_CLUSTER>;
  // `cotal doctor` and `cotal run show` call these in any space.
  const reads: Pick<typeof loaded, "worktrees" | "progress"> = {
    worktrees: async (args, call) => {
      if (await tasks.getIf(() => assignments.hasAny())) return loaded.worktrees(args, call);
      return listWorktrees(context, call.caller, args.sizes, async () => []);
    },
    progress: async (args, call) => {
      if (await tasks.getIf(() => assignments.has(runActor(args.run)))) return loaded.progress(args, call);
      await assertMayWatch(context, call.caller);
      return gatherProgress(context, call.caller, args, undefined);
    },
  };
  return { ...forwarded, ...reads };
}

function runManagers(context: Context): RunManagers {
  const { tasks, assignments } = context;
  const runs = async (): Promise<RunManagers> => (await tasks.get()).runs;
  const runsIf = async (isNeeded: () => Promise<boolean> | boolean): Promise<RunManagers | undefined> =>
    (await tasks.getIf(isNeeded))?.runs;
  const ifAssigned = ({ principal }: Caller): Promise<RunManagers | undefined> =>
    runsIf(() => assignments.has(principal.actor));
  const hasChosenRepository = async (caller: Caller): Promise<boolean> =>
    isRunActor(caller.principal.actor) && (await readPlacement(context, placedRun(caller))) !== undefined;
  return {
    managersOf: async (caller) => (await runsIf(() => hasChosenRepository(caller)))?.managersOf(caller),
    managersOfRepository: async (...args) => (await runs()).managersOfRepository(...args),
    assertInterchangeable: async (...args) => (await runs()).assertInterchangeable(...args),
    reservedManager: async (caller) => (await ifAssigned(caller))?.reservedManager(caller),
    movableRunOf: async (caller) => (await ifAssigned(caller))?.movableRunOf(caller),
    movableRunFor: async (goal) => (await runsIf(() => goal.args.worktree !== undefined))?.movableRunFor(goal),
    agentWasLost: async (row) => (await runsIf(() => assignments.hasAny()))?.agentWasLost(row),
    status: async (...args) => (await runsIf(() => assignments.hasAny()))?.status(...args) ?? {},
  };
}
