/** The socket on which an agent reaches its MCP tools. The MCP server is loaded when the agent first connects. */
import type { Socket } from "node:net";
import { deferred } from "../../../../shared/core/async/deferred.ts";
import type { RunnerContext } from "../context.ts";
import { listen } from "../control/socket.ts";
import { agentSocketPath } from "../files.ts";
import { baseInstructions } from "../turns/prompts.ts";
import { type ToolHost, toolAgent } from "./tool-agent.ts";

export type ToolSocket = {
  /** Tool calls wait for `start`. Listing tools works before it, because agents list them while they start. */
  readonly start: (host: ToolHost) => void;
  readonly names: () => readonly string[];
};

const MAX_CONNECTIONS = 16;

export async function openToolSocket(context: RunnerContext): Promise<ToolSocket> {
  const { launch, preset, status, transcript } = context;
  const { allowSubscribe, allowPublish, capabilities = [] } = launch.persona;
  const permissions = { allowSubscribe, allowPublish, capabilities, role: launch.access.role };
  const warning = `it has not connected to Cotal's tools; ${preset.toolsHint ?? "check that it supports MCP servers"}`;
  const host = deferred<ToolHost>();
  const agent = host.promise.then((started) => toolAgent(started, permissions));
  let names: readonly string[] = [];
  let connections = 0;

  const serve = async (socket: Socket): Promise<void> => {
    const [{ TOOLS, serveTools }, { turnTools }] = await Promise.all([
      import("../../../../shared/mcp/server.ts"),
      import("./turn-tools.ts"),
    ]);
    const tools = [...TOOLS, ...turnTools(host.promise)];
    names = tools.map(({ name }) => name);
    status.warn("tools", undefined);
    const closed = new AbortController();
    socket.on("close", () => closed.abort());
    await serveTools(
      {
        tools,
        // Agents keep these in the system prompt, so they outlast a summary of the conversation.
        instructions: baseInstructions(launch),
        agent: () => agent,
        watchPermissions: async (listener) => listener(permissions),
      },
      {
        input: socket,
        output: socket,
        signal: closed.signal,
        onError: ({ message }) => transcript.add("runner", `MCP error: ${message}`),
      },
    );
    socket.destroy();
  };
  await listen(agentSocketPath(context.dir, launch, "mcp"), launch.user, (socket) => {
    socket.on("close", () => (connections -= 1));
    if ((connections += 1) > MAX_CONNECTIONS) socket.destroy();
    else serve(socket).catch(context.fail);
  });
  return {
    names: () => names,
    start: (started) => {
      host.resolve(started);
      // The scripted agent connects only when it needs a tool.
      if (preset.driver !== "acp" || context.command.preset === "scripted") return;
      setTimeout(() => {
        if (names.length === 0) status.warn("tools", warning);
      }, context.timings.toolsMs);
    },
  };
}
