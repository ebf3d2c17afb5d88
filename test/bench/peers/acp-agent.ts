/**
 * An ACP agent that gives the model each prompt unchanged, with all of Cotal's tools, and makes the model's first call.
 * It asks the model only once, and answers with what the model wrote. Its usage is the prompt's tokens.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { type Peer, openPeer } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type ModelTool, completeWithTools } from "../answers/model.ts";

type Server = { readonly command: string; readonly args: readonly string[] };
type ListedTool = { readonly name: string; readonly description: string; readonly inputSchema: object };
type Prompt = { readonly sessionId: string; readonly prompt: readonly { readonly text: string }[] };
type Tools = { readonly server: Peer; readonly listed: readonly ModelTool[] };

const toolsBySession = new Map<string, Tools>();

async function connect({ command, args }: Server): Promise<Tools> {
  const child = spawn(command, args, { stdio: ["pipe", "pipe", "inherit"] });
  const server = openPeer(child.stdout, child.stdin, {});
  const clientInfo = { name: "bench", version: "1" };
  await server.request("initialize", { protocolVersion: "2025-06-18", capabilities: {}, clientInfo });
  server.notify("notifications/initialized", {});
  const { tools } = await server.request<{ tools: ListedTool[] }>("tools/list", {});
  return {
    server,
    listed: tools.map(({ name, description, inputSchema }) => ({ name, description, parameters: inputSchema })),
  };
}

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1 }),
  "session/new": async ({ mcpServers: [cotal] }: { mcpServers: readonly [Server] }) => {
    const sessionId = randomUUID();
    toolsBySession.set(sessionId, await connect(cotal));
    return { sessionId };
  },
  "session/prompt": async ({ sessionId, prompt }: Prompt) => {
    const tools = toolsBySession.get(sessionId);
    if (tools === undefined) throw new Error(`unknown session ${sessionId}`);
    const content = prompt.map((block) => block.text).join("\n");
    const { text, promptTokens, firstCall } = await completeWithTools([{ role: "user", content }], tools.listed);
    // A call of a tool that does not exist is the model's mistake, and so part of the result.
    const result =
      firstCall &&
      (await tools.server
        .request("tools/call", { name: firstCall.name, arguments: parseJson(firstCall.arguments) })
        .catch(String));
    const answer = JSON.stringify({ text, firstCall, result });
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text: answer } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn", usage: { totalTokens: promptTokens, inputTokens: promptTokens, outputTokens: 0 } };
  },
});
process.stdin.on("end", () => process.exit());
