/** Puts an agent program in its sandbox. */
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { sandboxOf } from "../../../../shared/agents/sandbox/settings.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { confine } from "../../sandbox/confine.ts";
import { mountsOf } from "../../../../shared/agents/sandbox/mounts.ts";
import { programState } from "../../sandbox/program-state.ts";
import type { AgentCommand, Launch } from "../control/protocol.ts";
import { AgentFile, agentSocketPath, readableDirectory } from "../files.ts";

/** Returns the command unchanged if the persona has no sandbox. */
export function sandboxed(dir: string, launch: Launch, command: AgentCommand, env: NodeJS.ProcessEnv): AgentCommand {
  const { persona, cwd, build, place } = launch;
  const limits = sandboxOf(persona);
  if (limits === undefined) return command;
  if (place === undefined) throw notExecuted(ErrorCode.Internal, "a sandbox needs the manager's directories");
  const state = programState(command.preset, join(dir, AgentFile.ProgramState), command.env, env["HOME"] || homedir());
  const shown = [readableDirectory(dir, launch), dirname(agentSocketPath(dir, launch, "mcp"))];
  const mounts = [...state.mounts, ...mountsOf("read", shown)];
  const proxy = limits.hosts && agentSocketPath(dir, launch, "net");
  const needs = Object.values(persona.mcpServers ?? {}).flatMap((server) =>
    "url" in server ? [] : [server.command, ...(server.args ?? [])],
  );
  const request = { ...command, env: { ...command.env, ...state.env }, cwd, build, mounts, proxy, needs };
  return {
    ...command,
    logins: state.logins,
    ...confine({ ...place, ...limits }, { ...request, handlesSignals: true }, env),
  };
}
