/** Opens the workspace of a manager that hosts agents, and implements the operations of `host-api.ts` in it. */
import { resolve } from "node:path";
import type { ManagerInfo } from "../../shared/agents/contract/manager-shapes.ts";
import { defaultWorktreeRoot, visibleWorktreeRoot } from "../../shared/agents/programs/worktree-folder.ts";
import { repositoryName } from "../../shared/workflows/contract/repository-names.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { type SandboxLimits, sandboxOf, strictest } from "../../shared/agents/sandbox/settings.ts";
import { realPath } from "../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../shared/core/paths.ts";
import type { ApplicationWorkspace } from "../../services/manager/extension.ts";
import type { HostedAgents } from "../../services/manager/host/agents.ts";
import type { HostContext, HostSettings } from "../../services/manager/host/context.ts";
import { SAMPLE_MS, repeatMaintenance } from "../../services/manager/host/maintenance.ts";
import type { AddedHosting } from "../../services/manager/host/operations.ts";
import type { SharedState } from "../../services/manager/shared-state.ts";
import { AssignmentHosting } from "./assignments/hosting.ts";
import { offerSlots, queueWaits } from "./assignments/offer.ts";
import { withAssignments } from "./assignments/store.ts";
import type { WorkspaceContext } from "./context.ts";
import { type WorkspaceSettings, openWorkspace } from "./open.ts";
import { workspaceOperations } from "./operations.ts";
import { MAX_PROBLEMS } from "./processes/commands.ts";
import type { CodingSettings } from "./settings.ts";
import type { Telemetry } from "./telemetry.ts";
import { rootProblems } from "./worktrees/checkouts.ts";
import { agentWorktreesOf } from "./worktrees/for-agents.ts";
import { hasUndecidedTeardown } from "./worktrees/resources/teardown-policy.ts";

export function openHostedWorkspace(
  host: HostContext,
  settings: HostSettings & CodingSettings,
  telemetry: Telemetry,
): ApplicationWorkspace {
  const opened = openWorkspace({
    ...settings,
    ...host,
    repository: settings.repository,
    telemetry,
    ...worktreeRootsOf(settings),
  });
  const { worktrees } = opened;
  const place = { ...host.place, forgeTokenFile: settings.forgeTokenFile };
  const hostContext = { ...host, place, agentWorktrees: agentWorktreesOf(worktrees, opened.jobs) };
  const context = { ...hostContext, ...opened, telemetry: { ...host.telemetry, ...telemetry } };
  return {
    context: hostContext,
    watchAgents: (agents) => {
      worktrees.hasAgent = (path) =>
        agents
          .all()
          .some(
            ({ record, process }) =>
              record.worktree?.path === path && (record.end === undefined || process !== undefined),
          );
    },
    start: (agents, state) =>
      startHosting(context, agents, state && startAssignments(context, agents, state, settings)),
    tearDown: () => tearDownAll(context),
  };
}

function worktreeRootsOf({
  worktreeRoot,
  homes,
}: HostSettings): Pick<WorkspaceSettings, "worktreeRoot" | "visibleRoot"> {
  if (worktreeRoot !== undefined) return { worktreeRoot };
  if (homes === undefined)
    return { worktreeRoot: defaultWorktreeRoot(process.env), visibleRoot: visibleWorktreeRoot(process.env) };
  // Git and the agents run as other users, who cannot enter the manager's home.
  return { worktreeRoot: resolve(homes, "../.worktrees") };
}

function startAssignments(
  context: WorkspaceContext,
  agents: HostedAgents,
  state: SharedState,
  { maxStoredMib }: CodingSettings,
): AssignmentHosting {
  const assignments = new AssignmentHosting({ ...context, state: withAssignments(state), agents, maxStoredMib });
  void repeatMaintenance(context, SAMPLE_MS, () => assignments.followMoves());
  return assignments;
}

/** A remote manager has no `assignments`, because its runs never move. */
function startHosting(context: WorkspaceContext, agents: HostedAgents, assignments?: AssignmentHosting): AddedHosting {
  void repeatMaintenance(context, SAMPLE_MS, async () => context.telemetry.sampleWaits(context.waits));
  const workspace = workspaceOperations(
    context,
    (run) => agents.all().some(({ record }) => record.goal.args.run === run) || agents.slots.has(run),
    (run) => workspaceSandbox(context, agents, run),
    assignments && ((...step) => assignments.performStep(...step)),
  );
  return {
    status: () => statusOf(context, assignments),
    operations: {
      ...workspace,
      offerSlots: (args) => offerSlots(context, agents, args),
      prepareRun: (args) => assignments?.prepareRun(args) ?? true,
      saveTurn: (args) => assignments?.saveTurn(args) ?? true,
      removeWorktree: async (args) => {
        const removed = await workspace.removeWorktree(args);
        await assignments?.saveRemoval(args);
        return removed;
      },
      progress: async (args) => {
        const progress = await workspace.progress(args);
        const waits = [...(progress.waits ?? []), ...queueWaits(agents, args), ...(assignments?.problems(args) ?? [])];
        return waits.length === 0 ? progress : { ...progress, waits };
      },
    },
  };
}

async function statusOf(
  { worktrees: { tools }, waits }: WorkspaceContext,
  assignments?: AssignmentHosting,
): Promise<Partial<ManagerInfo>> {
  const { remotes, teardowns, commands, clones } = tools;
  const isolationProblems = (await clones?.problems()) ?? [];
  const takeoverProblems = assignments?.problems() ?? [];
  const problems = [...rootProblems(tools), ...teardowns.problems(), ...commands.problems()];
  const { repository } = remotes.settings;
  const forgeProblems = [...remotes.problems.values(), waits.forgeProblems()].flat();
  const diskProblems = [...waits.disk().problems];
  return {
    ...(problems.length > 0 && { commandProblems: problems.slice(0, MAX_PROBLEMS) }),
    ...(hasUndecidedTeardown(tools) && { skipsTeardown: true }),
    ...(repository !== undefined && { pushes: true, repository: repositoryName(repository) }),
    ...(forgeProblems.length > 0 && { forgeProblems }),
    ...(diskProblems.length > 0 && { diskProblems }),
    ...(takeoverProblems.length > 0 && { takeoverProblems: takeoverProblems.slice(0, MAX_PROBLEMS) }),
    ...(isolationProblems.length > 0 && { isolationProblems }),
  };
}

/** A command in the workspace is confined while a sandboxed agent can write there, and for the rest of its run. */
function workspaceSandbox(
  { workspace, files }: HostContext,
  agents: HostedAgents,
  run?: string,
): SandboxLimits | undefined {
  const root = realPath(workspace);
  const overlaps = (path: string): boolean => isWithin(root, path) || isWithin(path, root);
  const present = agents.all().filter(({ record }) => record.worktree === undefined && overlaps(realPath(record.cwd)));
  const ended = files
    .ended()
    .filter(({ info }) => run !== undefined && info.run === run && info.worktree === undefined);
  return strictest(...present.map(({ record }) => sandboxOf(record.persona)), ...ended.map(({ info }) => info.sandbox));
}

/** No later process of this manager would do it. */
async function tearDownAll({ worktrees }: WorkspaceContext): Promise<void> {
  const { reservations, teardowns, spares } = worktrees.tools;
  await Promise.all(reservations.all().map(({ path }) => teardowns.run(path)));
  await spares.removeAll();
  const [problem] = teardowns.problems();
  if (problem !== undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, problem.message, "fix the cause in the log, and run this again");
}
