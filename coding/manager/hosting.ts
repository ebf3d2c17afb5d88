/** Opens the workspace of a manager that hosts agents, and implements the operations of `host-api.ts` in it. */
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { type SandboxLimits, sandboxOf, strictest } from "../../shared/agents/sandbox/settings.ts";
import { realPath } from "../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../shared/core/paths.ts";
import type { AddedHostApi } from "../../services/manager/host-api.ts";
import type { HostedAgents } from "../../services/manager/host/agents.ts";
import type { HostContext } from "../../services/manager/host/context.ts";
import { SAMPLE_MS, repeatMaintenance } from "../../services/manager/host/maintenance.ts";
import type { AgentWorktrees } from "../../services/manager/host/worktrees.ts";
import type { SharedState } from "../../services/manager/shared-state.ts";
import { AssignmentHosting } from "./assignments/hosting.ts";
import { offerSlots } from "./assignments/offer.ts";
import { queueWaits } from "./assignments/queue-waits.ts";
import { withAssignments } from "./assignments/store.ts";
import type { WorkspaceContext } from "./context.ts";
import { type WorkspaceSettings, openWorkspace } from "./open.ts";
import { workspaceOperations } from "./operations.ts";
import type { CodingSettings } from "./settings.ts";
import type { KnownProblems } from "./status.ts";
import type { Telemetry } from "./telemetry.ts";
import { agentWorktreesOf } from "./worktrees/for-agents.ts";

export type HostingSettings = WorkspaceSettings & CodingSettings & { readonly telemetry: Telemetry };

export type HostedWorkspace = {
  readonly agentWorktrees: AgentWorktrees;
  /** Recovers earlier work, and starts the background work. A remote manager has no `state`. */
  readonly start: (agents: HostedAgents, state: SharedState | undefined) => Hosting;
  readonly tearDown: () => Promise<void>;
};

export type Hosting = { readonly operations: AddedHostApi; readonly problems: () => Promise<KnownProblems> };

export function openHostedWorkspace(host: HostContext, settings: HostingSettings): HostedWorkspace {
  const opened = openWorkspace(settings);
  const { worktrees, jobs } = opened;
  const context = { ...host, ...opened, telemetry: { ...host.telemetry, ...settings.telemetry } };
  return {
    agentWorktrees: agentWorktreesOf(worktrees, jobs),
    start: (agents, state) => {
      worktrees.hasAgent = (path) =>
        agents
          .all()
          .some(
            ({ record, process }) =>
              record.worktree?.path === path && (record.end === undefined || process !== undefined),
          );
      return startHosting(context, agents, state && startAssignments(context, agents, state, settings));
    },
    tearDown: () => tearDownAll(context),
  };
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
function startHosting(context: WorkspaceContext, agents: HostedAgents, assignments?: AssignmentHosting): Hosting {
  void repeatMaintenance(context, SAMPLE_MS, async () => context.telemetry.sampleWaits(context.waits));
  const workspace = workspaceOperations(
    context,
    (run) => agents.all().some(({ record }) => record.goal.args.run === run) || agents.slots.has(run),
    (run) => workspaceSandbox(context, agents, run),
    assignments && ((...step) => assignments.performStep(...step)),
  );
  return {
    problems: () => problemsOf(context, assignments),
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

async function problemsOf(
  { worktrees: { tools }, waits }: WorkspaceContext,
  assignments?: AssignmentHosting,
): Promise<KnownProblems> {
  const isolation = (await tools.clones?.problems()) ?? [];
  return {
    isolation,
    takeover: assignments?.problems() ?? [],
    teardown: tools.teardowns.problems(),
    forge: [...tools.remotes.problems.values(), waits.forgeProblems()].flat(),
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
