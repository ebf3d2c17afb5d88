/**
 * Stands in for the workspace of `../hosting.ts`, and loads it at its first use.
 *
 * Invariants
 * 1. A manager with earlier work opens it at once, so that work recovers without a request.
 * 2. Until it is wanted, the manager has no worktree and no job. Only then are questions about them answered here.
 */
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import type { ApplicationWorkspace } from "../../../services/manager/extension.ts";
import type { AddedHostApi } from "../../../services/manager/host-api.ts";
import type { HostedAgents } from "../../../services/manager/host/agents.ts";
import type { HostContext, HostSettings } from "../../../services/manager/host/context.ts";
import { SAMPLE_MS, repeatMaintenance } from "../../../services/manager/host/maintenance.ts";
import type { AddedHosting } from "../../../services/manager/host/operations.ts";
import { type AgentWorktrees, NO_WORKTREES } from "../../../services/manager/host/worktrees.ts";
import type { SharedState } from "../../../services/manager/shared-state.ts";
import { queueWaits } from "../assignments/queue-waits.ts";
import { WORKSPACE_OPERATIONS } from "../host-api.ts";
import type { HostedWorkspace, Hosting, HostingSettings } from "../hosting.ts";
import { createSharedFolder } from "../isolation/change-ownership.ts";
import { firewallProblems } from "../isolation/firewall.ts";
import type { CodingSettings } from "../settings.ts";
import { workspaceStatus } from "../status.ts";
import type { Telemetry } from "../telemetry.ts";
import { measureDisk } from "../waits/disk.ts";
import { worktreeRootsOf } from "../worktrees/root.ts";
import { AssignmentProbe } from "./assignment-probe.ts";
import { Lazy } from "./lazy.ts";
import { hasEarlierWork, hasForge, needsInspection } from "./needed.ts";

export function workspaceOnDemand(
  host: HostContext,
  given: HostSettings & CodingSettings,
  telemetry: Telemetry,
): ApplicationWorkspace {
  const settings: HostingSettings = {
    ...given,
    ...host,
    repository: given.repository,
    telemetry,
    ...worktreeRootsOf(given),
  };
  // An agent must not be able to put a link in its place.
  if (host.users !== undefined) createSharedFolder(realPath(settings.worktreeRoot));

  const workspace: Lazy<HostedWorkspace> = new Lazy(async () => {
    const { openHostedWorkspace } = await import("../hosting.ts");
    // Another process may have the data directory by now.
    host.closing.throwIfAborted();
    return openHostedWorkspace(context, settings);
  });
  /** A manager that is being retired never starts. */
  let hosting: Lazy<Hosting> | undefined;
  const open = async (): Promise<HostedWorkspace> => {
    const opened = await workspace.get();
    // An agent that is being recovered can ask before `start`. No worktree may be released until its agents are known.
    await hosting?.get();
    return opened;
  };
  const context: HostContext = {
    ...host,
    place: { ...host.place, forgeTokenFile: given.forgeTokenFile },
    agentWorktrees: agentWorktreesOf(workspace, open),
  };
  return {
    context,
    start: (agents, state) => {
      hosting = new Lazy(async () => (await workspace.get()).start(agents, state));
      openWhenNeeded(hosting, settings, state);
      sampleUntilOpen(hosting, settings);
      return { operations: operationsOf(hosting, agents), status: statusOf(hosting, settings) };
    },
    tearDown: async () => (await open()).tearDown(),
  };
}

function agentWorktreesOf(workspace: Lazy<HostedWorkspace>, open: () => Promise<HostedWorkspace>): AgentWorktrees {
  const opened = async (): Promise<AgentWorktrees> => (await open()).agentWorktrees;
  const current = (): AgentWorktrees => workspace.value?.agentWorktrees ?? NO_WORKTREES;
  return {
    plan: async (...args) => (await opened()).plan(...args),
    hasDirectory: async (...args) => (await opened()).hasDirectory(...args),
    ensure: async (...args) => (await opened()).ensure(...args),
    warningFor: async (worktree) => (await opened()).warningFor(worktree),
    release: async (worktree) => (await opened()).release(worktree),
    // `ensure` always precedes this.
    workplaceOf: (...args) => current().workplaceOf(...args),
    isWorking: (runActor) => current().isWorking(runActor),
  };
}

/** Any task of the space can move here, and this manager must notice that by itself. */
function openWhenNeeded(hosting: Lazy<Hosting>, settings: HostingSettings, state: SharedState | undefined): void {
  const isNeededAtOnce = hasEarlierWork(settings) || hasForge(settings);
  const assignments = state && new AssignmentProbe(state.records);
  const isNeeded = async (): Promise<boolean> => isNeededAtOnce || (await assignments?.poll()) === true;
  void repeatMaintenance(settings, SAMPLE_MS, async () => {
    await hosting.getIf(isNeeded);
  });
}

/** An open workspace updates these gauges itself. */
function sampleUntilOpen(hosting: Lazy<Hosting>, settings: HostingSettings): void {
  const noWaits = { disk: () => measureDisk(settings), count: () => 0 };
  void repeatMaintenance(settings, SAMPLE_MS, async () => {
    if (hosting.value === undefined) settings.telemetry.sampleWaits(noWaits);
  });
}

function operationsOf(hosting: Lazy<Hosting>, agents: HostedAgents): AddedHostApi {
  const names = Object.keys(WORKSPACE_OPERATIONS) as (keyof AddedHostApi)[];
  const forward = (name: keyof AddedHostApi) => async (args: never) => (await hosting.get()).operations[name](args);
  const forwarded = Object.fromEntries(names.map((name) => [name, forward(name)])) as unknown as AddedHostApi;
  return {
    ...forwarded,
    worktrees: (args) => (hosting.isWanted ? forwarded.worktrees(args) : []),
    progress: (args) => (hosting.isWanted ? forwarded.progress(args) : { tests: [], waits: queueWaits(agents, args) }),
  };
}

function statusOf(hosting: Lazy<Hosting>, settings: HostingSettings): AddedHosting["status"] {
  return async () => {
    const problems = await (await hosting.getIf(() => needsInspection(settings)))?.problems();
    return workspaceStatus(settings, problems ?? { isolation: settings.users === undefined ? [] : firewallProblems() });
  };
}
