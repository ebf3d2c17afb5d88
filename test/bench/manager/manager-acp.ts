/** A minimal ACP agent that answers each prompt with the time at which it arrived. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

type McpServer = { command: string; args: string[]; env: { name: string; value: string }[] };
type Request = { id?: number; method: string; params: { mcpServers?: McpServer[] } };

const RESULTS: Readonly<Record<string, object>> = {
  initialize: { protocolVersion: 1 },
  "session/new": { sessionId: "bench" },
  "session/prompt": { stopReason: "end_turn" },
};

const send = (message: object): boolean => process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);

/** Starts the runner's MCP bridge and lists its tools, as a real agent does. */
function startMcpServer({ command, args, env }: McpServer): void {
  const { stdin, stdout } = spawn(command, args, {
    env: Object.fromEntries(env.map(({ name, value }) => [name, value])),
  });
  const write = (message: object): boolean => stdin.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
  const params = { protocolVersion: "2025-06-18", capabilities: {}, clientInfo: { name: "bench", version: "1" } };
  write({ id: 1, method: "initialize", params });
  stdout.once("data", () => {
    write({ method: "notifications/initialized" });
    write({ id: 2, method: "tools/list" });
  });
}

createInterface({ input: process.stdin }).on("line", (line) => {
  const { id, method, params } = JSON.parse(line) as Request;
  params.mcpServers?.forEach(startMcpServer);
  const update = {
    sessionUpdate: "agent_message_chunk",
    content: { type: "text", text: String(process.hrtime.bigint()) },
  };
  if (method === "session/prompt") send({ method: "session/update", params: { sessionId: "bench", update } });
  if (id !== undefined) send({ id, result: RESULTS[method] ?? {} });
});
