/** Works out an agent program's command line and environment from its persona and preset. */
import { accessSync, constants, mkdirSync, statSync } from "node:fs";
import { delimiter, dirname, isAbsolute, join, resolve } from "node:path";
import { PRESET_NAMES, type Persona, type PresetName } from "../../../shared/agents/files/persona.ts";
import { ACCESS_VARIABLE } from "../../../shared/identity/client/managed-agent.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { AgentCommand, Launch } from "./control/protocol.ts";
import { agentEnvironment } from "./environment.ts";
import { AgentFile, agentSocketPath, readableDirectory, replaceFile } from "./files.ts";
import { runnerProgram } from "../../../shared/agents/programs/manager-programs.ts";
import { PRESETS } from "./presets.ts";
import { PROGRAMS, installCommand } from "./programs.ts";
import { inSharedWorkspace } from "./shared-workspace.ts";
import { baseInstructions } from "./turns/prompts.ts";
import { fixedDirectoryEnvironment } from "./turns/tool-call.ts";
import { resolveServers, serverCommands } from "./mcp-server/servers.ts";
import { withVariables, worktreeEnvironment } from "../workspace/worktree-environment.ts";
import { sandboxed } from "../sandbox/agent.ts";

export { basicEnvironment } from "./environment.ts";

const cannotStart = (persona: Persona, why: string, next: string): CotalError =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot start ${persona.name}: ${why}`, next);

/** Returns the first preset whose program is on PATH, or with `vendorCommand` the first that only lacks its adapter. */
export function installedPreset(
  env: NodeJS.ProcessEnv,
  command: "program" | "vendorCommand" = "program",
): PresetName | undefined {
  return PRESET_NAMES.find((name) => isOnPath(PROGRAMS[name]?.[command], env));
}

export const isOnPath = (program: string | undefined, env: NodeJS.ProcessEnv): boolean =>
  program !== undefined && findExecutable(program, ".", env) !== undefined;

/** Whether only Claude Code knows this name of a model. */
export const isClaudeAlias = (model = ""): boolean => /^(?:sonnet|opus|opusplan|haiku|fable)(?:\[1m\])?$/i.test(model);

function defaultPreset({ command, model }: Persona, env: NodeJS.ProcessEnv): PresetName | undefined {
  if (command !== undefined) return "acp";
  return isClaudeAlias(model) ? "claude" : (installedPreset(env) ?? installedPreset(env, "vendorCommand"));
}

/** Finds the persona's program. Throws if it, the directory or a variable that the persona names is missing. */
export function checkLaunch(
  persona: Persona,
  cwd: string,
  env: NodeJS.ProcessEnv = process.env,
): Pick<AgentCommand, "preset" | "file" | "args"> {
  if (statSync(cwd, { throwIfNoEntry: false })?.isDirectory() !== true) {
    throw cannotStart(persona, `${cwd} is not a directory`, "create it, or change the persona's cwd");
  }
  const unset = persona.env?.find((name) => (env[name] ?? "") === "");
  if (unset !== undefined) {
    throw cannotStart(persona, `${unset} is not set in the manager's environment`, "set it and restart the space");
  }
  for (const [name, { command }] of Object.entries(resolveServers(persona, env))) {
    // A relative path may exist only in a worktree.
    if ((isAbsolute(command) || !command.includes("/")) && !isOnPath(command, env))
      throw cannotStart(persona, `the program ${command} of the MCP server ${name} was not found`, "install it");
  }
  const preset = persona.agent ?? defaultPreset(persona, env);
  if (preset === undefined) {
    const next = "install one, or try Cotal with a persona file that sets agent: scripted, and spawn it by name";
    throw cannotStart(persona, "no known agent program is on PATH", next);
  }
  if (preset === "scripted") return { preset, file: process.execPath, args: [] };
  const known = PROGRAMS[preset];
  const [program = known?.program, ...args] = persona.command ?? [];
  if (program === undefined) throw cannotStart(persona, "it has no command", "add one, such as [node, agent.js]");
  const file = findExecutable(program, cwd, env);
  if (file !== undefined) return { preset, file, args };
  const problem = `the program ${program} was not found or is not executable`;
  if (persona.command !== undefined || known === undefined) {
    throw cannotStart(persona, problem, "check the persona's command and the manager's PATH");
  }
  const install = `install it with ${installCommand(known).join(" ")}`;
  if (persona.agent === undefined && isClaudeAlias(persona.model)) {
    throw cannotStart(persona, `the model ${persona.model} is Claude's, and ${problem}`, `${install}, or remove model`);
  }
  throw cannotStart(persona, problem, `${install}; if it is installed, restart the space with it on PATH`);
}

export function findExecutable(program: string, cwd: string, env: NodeJS.ProcessEnv): string | undefined {
  const directories = program.includes("/") ? [cwd] : (env["PATH"] ?? "").split(delimiter).filter(Boolean);
  return directories.map((directory) => resolve(directory, program)).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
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
  const env = {
    // The manager's PATH comes last, so that the agent program still finds what it needs.
    ...(worktree === undefined ? own : withVariables({ PATH: own["PATH"] }, worktreeEnvironment(own, worktree))),
    ...(user === undefined ? {} : { HOME: user.home, TMPDIR: user.home }),
  };
  const [readable, mcpSocket] = [readableDirectory(dir, launch), agentSocketPath(dir, launch, "mcp")];
  for (const path of [readable, dirname(mcpSocket)]) mkdirSync(path, { recursive: true, mode: 0o700 });
  const write = (name: string, text: string): string => replaceFile(join(readable, name), text, user);
  const servers = serverCommands(dir, launch, managerEnv);
  const named = Object.fromEntries(servers.map(({ name, command, args }) => [name, { command, args }]));
  const configured = configure?.({
    persona,
    cwd,
    build,
    env,
    write,
    file: found.file,
    instructions: baseInstructions(launch),
  });
  const mcp = { command: process.execPath, args: [runnerProgram("bridge/main", launch.build), mcpSocket] };
  const options = Object.entries(persona.launchOptions ?? {}).map(
    ([name, value]) => (name.startsWith("-") ? name : `--${name}`) + (value === "true" ? "" : `=${value}`),
  );
  const args = found.preset === "scripted" ? [runnerProgram("scripted/main", launch.build)] : found.args;
  const presetArgs = (configured?.args ?? []).filter((arg) => !args.includes(arg));
  const line = { file: found.file, args: [...args, ...presetArgs, ...options] };
  const command = {
    ...found,
    ...(user === undefined ? line : inSharedWorkspace(launch.cwd, line)),
    mcp,
    servers,
    env: {
      ...env,
      ...configured?.env,
      ...fixedDirectoryEnvironment(found.preset),
      COTAL_AGENT_NAME: access.name,
      ...(driver === "program" ? { [ACCESS_VARIABLE]: join(dir, AgentFile.Access) } : { COTAL_MCP_SOCKET: mcpSocket }),
      ...(driver === "terminal"
        ? { COTAL_MCP_CONFIG: write("mcp.json", JSON.stringify({ mcpServers: { cotal: mcp, ...named } })) }
        : {}),
    },
  };
  return sandboxed(dir, launch, command, managerEnv);
}
