/** The socket on which an agent reaches its MCP tools. The MCP server is loaded when the agent first connects. */
import type { Socket } from "node:net";
import { hasThreads } from "../../../../shared/agents/files/persona.ts";
import type { RunnerContext } from "../context.ts";
import { listen } from "../control/socket.ts";
import { agentSocketPath } from "../files.ts";
import { baseInstructions, promptFormatOf } from "../prompts/prompts.ts";
import { THREAD_LIMITS } from "../inbox/threads.ts";
import { toolAgent } from "./tool-agent.ts";
import type { ToolHost } from "./tool-host.ts";

type HostOf = (thread: string | undefined) => ToolHost;

export type ToolSocket = {
  /** Tool calls wait for `start`. Listing tools works before it, because agents list them while they start. */
  readonly start: (hostOf: HostOf) => void;
  /** Ends the connections of a thread whose conversation was closed, so that their processes exit. */
  readonly disconnect: (thread: string) => void;
  readonly names: () => readonly string[];
};

const MAX_CONNECTIONS = 16;
/** What `../bridge/main.ts` writes first for a thread's conversation. */
const THREAD_LINE = /^thread (\w+)\n/;

export async function openToolSocket(context: RunnerContext): Promise<ToolSocket> {
  const { launch, preset, status, transcript } = context;
  const { allowSubscribe, allowPublish, capabilities = [] } = launch.persona;
  const permissions = { allowSubscribe, allowPublish, capabilities, role: launch.access.role };
  const warning = `it has not connected to Cotal's tools; ${preset.toolsHint ?? "check that it supports MCP servers"}`;
  const started = Promise.withResolvers<HostOf>();
  const threads = new Map<Socket, string | undefined>();
  const maxConnections = MAX_CONNECTIONS + (hasThreads(launch.persona) ? 2 * THREAD_LIMITS.openIfNotReopenable : 0);
  let names: readonly string[] = [];

  const serve = async (socket: Socket): Promise<void> => {
    const thread = hasThreads(launch.persona) ? await readThreadLine(socket) : undefined;
    if (socket.destroyed) return;
    threads.set(socket, thread);
    const host = started.promise.then((hostOf) => hostOf(thread));
    const agent = host.then((ready) => toolAgent(ready, permissions));
    const [{ serveTools }, { toolsOf }] = await Promise.all([
      import("../../../../shared/mcp/server.ts"),
      import("./tool-list.ts"),
    ]);
    let updateList: (() => void) | undefined;
    const tools = toolsOf(context, host, () => updateList?.());
    names = tools.map(({ name }) => name);
    status.warn("tools", undefined);
    const closed = new AbortController();
    socket.on("close", () => closed.abort());
    await serveTools(
      {
        tools,
        // Agents keep these in the system prompt, so they outlast a summary of the conversation.
        instructions: baseInstructions(launch, promptFormatOf(launch, preset)),
        agent: () => agent,
        watchPermissions: async (listener) => {
          updateList = () => listener(permissions);
          updateList();
        },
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
    socket.on("close", () => threads.delete(socket));
    if (threads.set(socket, undefined).size > maxConnections) socket.destroy();
    else serve(socket).catch(context.fail);
  });
  return {
    names: () => names,
    disconnect: (thread) => {
      for (const [socket, own] of threads) if (own === thread) socket.destroy();
    },
    start: (hostOf) => {
      started.resolve(hostOf);
      // The scripted agent connects only when it needs a tool.
      if (preset.driver !== "acp" || context.command.preset === "scripted") return;
      setTimeout(() => {
        if (names.length === 0) status.warn("tools", warning);
      }, context.timings.toolsMs);
    },
  };
}

/** Returns the thread that a connection names first, if it does. The rest stays unread. */
async function readThreadLine(socket: Socket): Promise<string | undefined> {
  await new Promise((resolve) => socket.once("readable", resolve).once("close", resolve));
  const chunk = (socket.read() as Buffer | null) ?? Buffer.alloc(0);
  const [line = "", thread] = THREAD_LINE.exec(chunk.toString("latin1")) ?? [];
  if (chunk.length > line.length) socket.unshift(chunk.subarray(line.length));
  return thread;
}
