/** Finds the program that a persona would start. */
import { accessSync, constants, statSync } from "node:fs";
import { delimiter, isAbsolute, resolve } from "node:path";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { nodeProgram } from "../../core/node-program.ts";
import { type McpServer, expandVariables, templatesOf } from "../files/mcp-servers.ts";
import { PRESET_NAMES, type Persona, type PresetName } from "../files/persona.ts";
import { type A2aServer, a2aServerOf } from "./a2a-server.ts";
import { agentEnvironment } from "./environment.ts";
import { type ModelApi, modelApiOf } from "./model-api.ts";
import { assertEnforceable } from "./restrictions.ts";
import { PROGRAMS, installCommand } from "./programs.ts";

/** `file` is empty for a model agent, and for an A2A server that runs by itself. */
export type FoundProgram = {
  readonly preset: PresetName;
  readonly file: string;
  readonly args: readonly string[];
  readonly a2a?: A2aServer;
  readonly model?: ModelApi;
};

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

/** Throws if the persona has a restriction that its program would not obey. The program need not be installed. */
export function checkRestrictions(persona: Persona, cwd: string, env: NodeJS.ProcessEnv): void {
  const preset = persona.agent ?? defaultPreset(persona, env);
  if (preset === undefined) return;
  assertEnforceable(preset, { persona, cwd, env: agentEnvironment(persona, preset, env, false) });
}

/** Finds the persona's program. Throws as `checkRestrictions` does, and if the program, the directory or a variable that the persona names is missing. */
export function checkLaunch(persona: Persona, cwd: string, env: NodeJS.ProcessEnv = process.env): FoundProgram {
  checkRestrictions(persona, cwd, env);
  if (statSync(cwd, { throwIfNoEntry: false })?.isDirectory() !== true) {
    throw cannotStart(persona, `${cwd} is not a directory`, "create it, or change the persona's cwd");
  }
  const unset = persona.env?.find((name) => (env[name] ?? "") === "");
  if (unset !== undefined) {
    throw cannotStart(persona, `${unset} is not set in the manager's environment`, "set it and restart the space");
  }
  for (const [name, server] of Object.entries(resolveServers(persona, env))) {
    if ("url" in server) continue;
    const { command } = server;
    // A relative path may exist only in a worktree.
    if ((isAbsolute(command) || !command.includes("/")) && !isOnPath(command, env))
      throw cannotStart(persona, `the program ${command} of the MCP server ${name} was not found`, "install it");
  }
  const preset = persona.agent ?? defaultPreset(persona, env);
  if (preset === undefined) {
    const next = "install one, or try Cotal with a persona file that sets agent: scripted, and spawn it by name";
    throw cannotStart(persona, "no known agent program is on PATH", next);
  }
  if (preset === "scripted") return { preset, file: nodeProgram(), args: [] };
  if (preset === "model") return { preset, file: "", args: [], model: modelApiOf(persona, env) };
  const server = preset === "a2a" ? { a2a: a2aServerOf(persona, env) } : undefined;
  if (server !== undefined && persona.command === undefined) return { preset, file: "", args: [], ...server };
  const known = PROGRAMS[preset];
  const [program = known?.program, ...args] = persona.command ?? [];
  if (program === undefined) throw cannotStart(persona, "it has no command", "add one, such as [node, agent.js]");
  const file = findExecutable(program, cwd, env);
  if (file !== undefined) return { preset, file, args, ...server };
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
    if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return false;
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Replaces the variables in each MCP server's `env` or `headers`. Throws if the manager lacks one. */
export function resolveServers({ name, mcpServers = {} }: Persona, env: NodeJS.ProcessEnv): Record<string, McpServer> {
  const valueOf = (variable: string, fallback?: string): string => {
    const value = env[variable] || fallback;
    if (value !== undefined) return value;
    const message = `cannot start ${name}: ${variable} is not set in the manager's environment`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "set it and restart the space");
  };
  const expand = (server: McpServer): McpServer => {
    const values = Object.entries(templatesOf(server)).map(
      ([key, text]) => [key, expandVariables(text, valueOf)] as const,
    );
    return { ...server, ["url" in server ? "headers" : "env"]: Object.fromEntries(values) };
  };
  return Object.fromEntries(Object.entries(mcpServers).map(([key, server]) => [key, expand(server)]));
}
