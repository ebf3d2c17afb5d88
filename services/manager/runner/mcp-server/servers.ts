/**
 * The MCP servers of a persona. Agent programs put a server's settings in process arguments and in their own logs, so
 * they are told only to run `main.ts`, which fetches the settings from the runner.
 */
import type { RunnerContext } from "../context.ts";
import { nodeProgram } from "../../../../shared/core/node-program.ts";
import type { AgentCommand, Launch } from "../control/protocol.ts";
import { listen } from "../control/socket.ts";
import { agentSocketPath } from "../files.ts";
import { runnerProgram } from "../../../../shared/agents/programs/manager-programs.ts";
import { resolveServers } from "../../../../shared/agents/programs/find.ts";

export function serverCommands(
  dir: string,
  launch: Launch,
  env: NodeJS.ProcessEnv,
): NonNullable<AgentCommand["servers"]> {
  return Object.entries(resolveServers(launch.persona, env)).map(([name, settings]) => ({
    name,
    settings,
    command: nodeProgram(),
    args: [runnerProgram("mcp-server/main", launch.build), agentSocketPath(dir, launch, "env"), name],
  }));
}

/** Lists the values that must stay out of the agent's log: those from the manager, and those with a secret's name. */
export function serverSecrets({ launch, command }: Pick<RunnerContext, "launch" | "command">, names: RegExp): string[] {
  return (command.servers ?? []).flatMap(({ name, settings }) =>
    Object.entries(settings.env ?? {})
      .filter(([key, value]) => names.test(key) || value !== launch.persona.mcpServers?.[name]?.env?.[key])
      // A value such as `Bearer TOKEN` can appear without its first word.
      .flatMap(([, value]) => [value, value.split(" ").at(-1) ?? ""]),
  );
}

/** Call in the runner before it starts the program. */
export async function serveServerSettings({ dir, launch, command }: RunnerContext): Promise<void> {
  const { servers = [] } = command;
  if (servers.length === 0) return;
  const all = JSON.stringify(Object.fromEntries(servers.map(({ name, settings }) => [name, settings])));
  await listen(agentSocketPath(dir, launch, "env"), launch.user, (socket) => socket.end(all));
}
