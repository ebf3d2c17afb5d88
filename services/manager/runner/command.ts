/** Works out an agent program's command line and environment from its persona and preset. */
import { randomUUID } from "node:crypto";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { peersOf } from "../../../shared/agents/files/peers.ts";
import { ACCESS_VARIABLE } from "../../../shared/identity/client/managed-agent.ts";
import { LAUNCH_VARIABLES, RUNNER_SOCKET_VARIABLE } from "../../../shared/identity/contract/program-link.ts";
import { nodeProgram } from "../../../shared/core/node-program.ts";
import type { AgentCommand, Launch } from "./control/protocol.ts";
import { agentEnvironment } from "../../../shared/agents/programs/environment.ts";
import { AgentFile, agentSocketPath, readableDirectory, replaceFile } from "./files.ts";
import { runnerProgram } from "../../../shared/agents/programs/manager-programs.ts";
import { PRESETS } from "../../../shared/agents/programs/presets.ts";
import { collectInstructions } from "./instructions/collect.ts";
import type { InstructionSource } from "./instructions/sources.ts";
import { inSharedWorkspace } from "./shared-workspace.ts";
import { baseInstructions, promptFormatOf } from "./prompts/prompts.ts";
import { fixedDirectoryEnvironment } from "./permissions/tool-call.ts";
import { serverCommands } from "./mcp-server/servers.ts";
import { checkLaunch } from "../../../shared/agents/programs/find.ts";
import { READ_LIMITS_VARIABLE } from "../../../shared/agents/sandbox/read-limits.ts";
import { readLimitsOf } from "./sandbox/read-limits.ts";
import { sandboxed } from "./sandbox/agent.ts";
import { worktreeEnvironment } from "./application.ts";

/** Adds the repository's instructions that the program will not read. `base` is the commit to take them from, if any. */
export async function withProjectInstructions(
  launch: Launch,
  managerEnv: NodeJS.ProcessEnv,
  base: InstructionSource | undefined,
): Promise<Launch> {
  const { persona, cwd, user } = launch;
  const { preset } = checkLaunch(persona, cwd, managerEnv);
  const env = {
    ...agentEnvironment(persona, preset, managerEnv, user !== undefined),
    ...(user && { HOME: user.home }),
  };
  const own = PRESETS[preset].ownInstructions?.({ persona, cwd, env });
  return own === undefined ? launch : { ...launch, project: await collectInstructions(cwd, own, base) };
}

/**
 * Builds the command, and writes the files that it refers to into the agent's directory `dir`. `launch.user` is set if
 * the program runs as an operating system user other than the manager's.
 */
export function prepareCommand(dir: string, launch: Launch, managerEnv: NodeJS.ProcessEnv): AgentCommand {
  const { persona, access, user, cwd, build, worktree } = launch;
  const found = checkLaunch(persona, launch.cwd, managerEnv);
  const { driver, configure } = PRESETS[found.preset];
  const own = agentEnvironment(persona, found.preset, managerEnv, user !== undefined);
  const limits = readLimitsOf(dir, launch, { ...found, env: own }, managerEnv);
  const env = {
    ...((worktree && worktreeEnvironment?.(own, worktree)) ?? own),
    ...(user === undefined ? {} : { HOME: user.home, TMPDIR: user.home }),
    ...(limits && { [READ_LIMITS_VARIABLE]: JSON.stringify(limits) }),
  };
  const [readable, mcpSocket] = [readableDirectory(dir, launch), agentSocketPath(dir, launch, "mcp")];
  for (const path of [readable, dirname(mcpSocket)]) mkdirSync(path, { recursive: true, mode: 0o700 });
  const write = (name: string, text: string, isExecutable = false): string =>
    replaceFile(join(readable, name), text, user, isExecutable ? 0o700 : 0o600);
  const servers = serverCommands(dir, launch, managerEnv);
  const named = Object.fromEntries(servers.map(({ name, command, args }) => [name, { command, args }]));
  const configured = configure?.({
    persona,
    cwd,
    project: launch.project,
    build,
    env,
    write,
    file: found.file,
    instructions: baseInstructions(launch, promptFormatOf(launch, PRESETS[found.preset])),
  });
  const mcp = { command: nodeProgram(), args: [runnerProgram("bridge/main", launch.build), mcpSocket] };
  const options = Object.entries(persona.launchOptions ?? {}).map(
    ([name, value]) => (name.startsWith("-") ? name : `--${name}`) + (value === "true" ? "" : `=${value}`),
  );
  const args = found.preset === "scripted" ? [runnerProgram("scripted/main", launch.build)] : found.args;
  const presetArgs = (configured?.args ?? []).filter((arg) => !args.includes(arg));
  const line = { file: found.file, args: [...args, ...presetArgs, ...options] };
  // An A2A agent whose server runs elsewhere has no program.
  const hasProgram = found.file !== "";
  const peerNames = peersOf(persona).map(({ name }) => name);
  const command = {
    ...found,
    ...(user === undefined || !hasProgram ? line : inSharedWorkspace(launch.cwd, line, user.gid)),
    mcp,
    servers,
    env: {
      ...env,
      ...configured?.env,
      ...fixedDirectoryEnvironment(found.preset),
      COTAL_AGENT_NAME: access.name,
      ...(driver === "program"
        ? {
            [ACCESS_VARIABLE]: join(dir, user === undefined ? AgentFile.Access : AgentFile.ProgramAccess),
            [RUNNER_SOCKET_VARIABLE]: agentSocketPath(dir, launch, "sdk"),
            [LAUNCH_VARIABLES.id]: randomUUID(),
            [LAUNCH_VARIABLES.directory]:
              user === undefined ? join(dir, AgentFile.Holds) : join(user.home, ".cotal-holds"),
          }
        : { COTAL_MCP_SOCKET: mcpSocket }),
      ...(found.preset === "scripted"
        ? {
            COTAL_SCRIPTED_INSTRUCTIONS: write("instructions.txt", persona.instructions),
            ...(peerNames.length > 0 && { COTAL_SCRIPTED_PEERS: peerNames.join(",") }),
          }
        : {}),
      ...(driver === "terminal"
        ? { COTAL_MCP_CONFIG: write("mcp.json", JSON.stringify({ mcpServers: { cotal: mcp, ...named } })) }
        : {}),
    },
  };
  return sandboxed(dir, launch, command, managerEnv);
}
