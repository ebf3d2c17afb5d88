/** Starts the part of a manager that serves the whole space's coding tasks, whether or not it hosts agents. */
import type { ApplicationRouting } from "../../../services/manager/extension.ts";
import { EXPIRY_MS, SAMPLE_MS, repeatMaintenance } from "../../../services/manager/host/maintenance.ts";
import type { RoutingContext } from "../../../services/manager/routing/access.ts";
import type { MovableRun, RunManagers } from "../../../services/manager/routing/run-managers.ts";
import { removeExpiredGroups } from "../assignments/expiry.ts";
import { markAsLost } from "../assignments/replace-agents.ts";
import { assignmentOfCaller, assignmentOfWorktree, onAssignedManager, reservedManager } from "../assignments/routes.ts";
import type { Assignment } from "../assignments/rows.ts";
import { withAssignments } from "../assignments/store.ts";
import { takeStoredTurn } from "../assignments/turns.ts";
import { withUnservedRuns } from "../assignments/unserved.ts";
import { managerWatch, strandedProblems } from "../assignments/watch.ts";
import type { CodingSettings } from "../settings.ts";
import type { Telemetry } from "../telemetry.ts";
import { workspaceHandlers } from "./commands.ts";
import type { TaskRouting } from "./context.ts";
import { assertOneRepository, managersOfRepository, managersOfRun } from "./repositories.ts";

export function routeTasks(
  routing: RoutingContext,
  settings: CodingSettings,
  telemetry: Telemetry,
): ApplicationRouting {
  const context: TaskRouting = {
    ...routing,
    state: withAssignments(routing.state),
    silentSince: new Map(),
    unservedRuns: new Map(),
    moveAfterMs: settings.moveAfterSeconds * 1000,
  };
  return {
    runs: runManagers(context),
    handlers: workspaceHandlers(context),
    wrapOperations: (operations) => withUnservedRuns(context, operations),
    start: () => {
      void repeatMaintenance(context, SAMPLE_MS, managerWatch(context, telemetry));
      void repeatMaintenance(context, EXPIRY_MS, () => removeExpiredGroups(context.state.assignments));
    },
  };
}

function runManagers(context: TaskRouting): RunManagers {
  const movable = (assignment: Assignment | undefined): MovableRun | undefined =>
    assignment && {
      manager: assignment.location.manager,
      whenReady: (request) => onAssignedManager(context, assignment, "with-slots", request),
      takeTurn: (turn, send) => takeStoredTurn(context, assignment, turn, send),
    };
  return {
    managersOf: (caller) => managersOfRun(context, caller),
    managersOfRepository: (owner, repository) => managersOfRepository(context, owner, repository),
    assertInterchangeable: (owner, managers) => assertOneRepository(context, owner, managers),
    reservedManager: (caller) => reservedManager(context, caller),
    movableRunOf: async (caller) => movable(await assignmentOfCaller(context, caller)),
    movableRunFor: async ({ caller, args: { run, worktree } }) =>
      worktree === undefined ? undefined : movable(await assignmentOfWorktree(context, caller, { run, worktree })),
    agentWasLost: (row) => markAsLost(context.state, row),
    status: async (owner, answering) => {
      const strandedTasks = await strandedProblems(context, owner, answering);
      return strandedTasks.length === 0 ? {} : { strandedTasks };
    },
  };
}
