/** A publication as an MCP server with one tool. It lasts for one HTTP call. */
import { type CallToolResult, McpServer, type ServerContext } from "@modelcontextprotocol/server";
import type { Publication } from "../../../shared/a2a/contract/publications.ts";
import type { Snapshot } from "../tasks/progress.ts";
import { type Arguments, argumentsOf } from "./arguments.ts";
import type { ToolCall } from "./ask.ts";
import { STATE_NAMES } from "./results.ts";

type Ask = (args: Arguments, onProgress: ToolCall["onProgress"]) => Promise<CallToolResult>;

const USAGE = "Give text to ask. If the result has `next`, do what it says.";

export function serverOf(publication: Publication, ask: Ask): McpServer {
  const { name, description, publishedAt } = publication;
  const server = new McpServer(
    { name, version: new Date(publishedAt).toISOString() },
    // A client that loads tools on demand finds this one by the instructions.
    { instructions: description, capabilities: { tools: { listChanged: false } } },
  );
  const tool = {
    title: `Ask ${name}`,
    description: `${description}\n\n${USAGE}`,
    inputSchema: argumentsOf(publication),
  };
  server.registerTool("ask", tool, (args, context) => ask(args, (snapshot) => sendProgress(context, snapshot)));
  return server;
}

/** Progress must increase, also at another instance. It is therefore the time since the stored message, in seconds. */
async function sendProgress({ mcpReq }: ServerContext, { task, progress }: Snapshot): Promise<void> {
  const progressToken = mcpReq._meta?.progressToken;
  if (progressToken === undefined) return;
  const seconds = Math.max(0, Date.now() - task.lastMessageAt) / 1000;
  const message = `Request ${task.id} is ${STATE_NAMES[progress.state]}. ${progress.text ?? ""}`.trimEnd();
  const params = { progressToken, progress: seconds, message };
  // It fails only if the client has gone, which also ends the wait.
  await mcpReq.notify({ method: "notifications/progress", params }).catch(() => undefined);
}
