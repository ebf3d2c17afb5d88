/** Names the project in which a command's agents work. */
import { existsSync, readdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { storedAgents } from "../../shared/local/stored-agents.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import { findProject, realPath } from "../../shared/local/project.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { readPersonaFile } from "../../shared/agents/files/persona-file.ts";
import { TEAM_FILE, readTeamFile } from "../../shared/agents/files/team-file.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { MANAGER_CLUSTER } from "../../shared/agents/contract/manager.ts";
import { type AgentInfo, CwdShape } from "../../shared/agents/contract/manager-shapes.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import {
  isInCurrentProject,
  localWorkspace,
  noteOtherDirectory,
  noteOtherWorkspace,
} from "../core/connection/project-notices.ts";
import { enterProject } from "../core/connection/project-space.ts";
import { provideVariables } from "../core/connection/space-settings.ts";
import { type CommonOptions, type Target, resolveTarget } from "../core/connection/target.ts";
import { type Output, createOutput } from "../core/output/output.ts";
import type { Invocation } from "../program.ts";

const ASK_TIMEOUT_MS = 3000;

/** Returns the workspace of the space's manager, or `undefined` if no manager reports one to this caller. */
export async function workspaceOf(target: Target, session: Pick<Session, "call">): Promise<string | undefined> {
  const local = localWorkspace(target);
  if (local !== undefined) return local;
  addBuiltinEndpoint(EndpointName.Manager, MANAGER_CLUSTER);
  const reply = await session
    .call(EndpointName.Manager, "resolve-cwd", { cwd: "." }, { deadlineMs: ASK_TIMEOUT_MS })
    .catch(() => undefined);
  return CwdShape.safeParse(reply?.data).data?.cwd;
}

/** Like `workspaceOf`, for a command that starts work. Warns if the work would happen somewhere unexpected. */
export async function checkedWorkspace(
  { out }: Invocation<object>,
  target: Target,
  session: Pick<Session, "call">,
): Promise<string | undefined> {
  const workspace = await workspaceOf(target, session);
  if (workspace === undefined) return undefined;
  if (runningStack(target.state)?.server !== target.server) {
    noteOtherDirectory(out, `the agents of space ${target.space}`, workspace);
    return workspace;
  }
  noteOtherWorkspace(out, target.space, workspace);
  return workspace;
}

/** Names the personas that `cotal team up` installed from a team file in another project. */
export function noteOtherTeams(out: Output, { state, space }: Target, workspace: string): void {
  const folder = launcherPaths(state).installedPersonas(space);
  for (const file of existsSync(folder) ? readdirSync(folder).filter((name) => name.endsWith(".md")) : []) {
    try {
      const { name, cwd = workspace } = readPersonaFile(join(folder, file)).persona;
      if (cwd !== workspace) noteOtherDirectory(out, `agents of the persona ${name}`, resolve(workspace, cwd));
    } catch {
      // No agent can start from this file, and a spawn says why.
    }
  }
}

/** Returns the working directory of an agent that runs on this state directory's manager. */
export function localDirectories({ state, space }: Target): (agent: AgentInfo) => string | undefined {
  const stored = storedAgents(state, space);
  return (agent) => stored.find(({ name, spawnedAt }) => name === agent.name && spawnedAt === agent.spawnedAt)?.cwd;
}

/** Adds the project's space before `cotal team up`, unless the team file names a space or is in another project. */
export async function beforeTeamUp(command: Command): Promise<void> {
  const options = command.optsWithGlobals<CommonOptions & { readonly file?: string }>();
  const project = findProject(".");
  const file = command.args[0] ?? options.file ?? join(project ?? ".", TEAM_FILE);
  let space: string | undefined;
  try {
    ({ space } = readTeamFile(file));
  } catch {
    // The command itself reports a missing or invalid file.
    return;
  }
  const out = createOutput(options.json === true);
  const folder = realPath(dirname(file));
  if (space === undefined && isInCurrentProject(folder)) await enterProject(options, out);
  else provideVariables(out, resolveTarget(space === undefined ? options : { space, ...options }));
  if (options.server === undefined) noteOtherDirectory(out, "the team's agents", folder);
}
