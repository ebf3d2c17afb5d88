/** Opens a manager's workspace, with its worktrees, commands and jobs. */
import { delimiter, join } from "node:path";
import type { Log } from "../../shared/daemon/process/log.ts";
import type { AgentUsers } from "../../services/manager/host/users.ts";
import { realPath } from "../../shared/agents/sandbox/mounts.ts";
import type { Tools } from "./worktrees/checkouts.ts";
import { createCommands } from "./processes/commands.ts";
import { declaredCommands } from "./processes/declared-commands.ts";
import type { Telemetry } from "./telemetry.ts";
import { Remotes } from "./forge/remotes.ts";
import type { ForgeSettings } from "./forge/settings.ts";
import { Git } from "./processes/git.ts";
import { type Jobs, openJobs } from "./jobs.ts";
import { processRunner } from "./processes/processes.ts";
import { RecentReads } from "./processes/recent-reads.ts";
import { readShell } from "../setup/shell.ts";
import { Waits } from "./waits/waits.ts";
import { worktreeRecords } from "./worktrees/records.ts";
import { giveUp } from "./worktrees/resources/give-up.ts";
import { Reservations } from "./worktrees/resources/reservations.ts";
import { teardownPolicy } from "./worktrees/resources/teardown-policy.ts";
import { Teardowns } from "./worktrees/resources/teardown.ts";
import type { WorktreeRoots } from "./worktrees/root.ts";
import { type SpareSettings, SpareFiles } from "./worktrees/spare-files.ts";
import { Worktrees } from "./worktrees/worktrees.ts";
import { type Copy, withSandboxes } from "./processes/sandboxes.ts";
import { Clones } from "./isolation/clones.ts";
import type { ReadVariables } from "../../services/manager/variables.ts";

export type WorkspaceSettings = ForgeSettings &
  WorktreeRoots & {
    readonly data: string;
    readonly workspace: string;
    readonly personas: string;
    readonly acceptedGitSettings?: string | undefined;
    readonly isolation?: "all" | "untrusted" | undefined;
    readonly minFreeMib?: number | undefined;
    readonly largeIndexBytes?: SpareSettings["largeIndexBytes"];
    readonly users: AgentUsers | undefined;
    readonly variables: ReadVariables;
    readonly closing: AbortSignal;
    readonly log: Log;
    readonly telemetry?: Telemetry;
  };

export function openWorkspace(settings: WorkspaceSettings): {
  readonly worktrees: Worktrees;
  readonly jobs: Jobs;
  readonly waits: Waits;
} {
  const { data, workspace, users, variables, closing, log } = settings;
  const records = worktreeRecords(join(data, "worktrees"), closing, log);
  const copies = new Set<Copy>();
  const recent = new RecentReads();
  const runProcess = processRunner(join(data, "processes"), settings);
  const run = recent.watching(withSandboxes(runProcess, settings, records, copies));
  const commands = createCommands(declaredCommands(settings), run, variables);
  const root = realPath(settings.worktreeRoot);
  const visibleRoot = settings.visibleRoot && realPath(settings.visibleRoot);
  const shellOf: Tools["shellOf"] = (persona) => readShell(data, persona);
  const git = new Git(run, visibleRoot === undefined ? root : `${root}${delimiter}${visibleRoot}`, variables, recent);
  const onRequest = settings.telemetry?.forgeAnswered;
  const remotes = new Remotes({ ...settings, isolatesAgents: users !== undefined, onRequest }, git, run);
  const reservations: Reservations = new Reservations({ ...settings, root }, () => teardownPolicy(tools).command);
  const teardowns = new Teardowns({
    ...settings,
    reservations,
    giveUp: (reservation) => giveUp({ ...settings, tools, records }, reservation),
  });
  const spares = new SpareFiles(git, { ...settings, root });
  const waits = new Waits({ ...settings, freeSpace: () => spares.removeAll() });
  const tools: Tools = {
    git,
    remotes,
    commands,
    variables,
    workspace,
    data,
    root,
    visibleRoot,
    shellOf,
    copies,
    spares,
    clones: users && new Clones(git, { ...settings, users, root }),
    reservations,
    teardowns,
    waits,
  };
  return {
    worktrees: new Worktrees(tools, records, log),
    jobs: openJobs(join(data, "jobs"), closing, log),
    waits,
  };
}
