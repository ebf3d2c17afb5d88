/**
 * An ACP agent that announces a command and a call of its persona's MCP server, and makes that call. It then asks the role
 * in its message, and answers with the peer's text and the names of its own `OTEL_*` variables.
 */
import { randomUUID } from "node:crypto";
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";

const sessions = new Map();

async function respond(sessionId, text) {
  const [own, server] = sessions.get(sessionId);
  const announce = async (call, run) => {
    const send = (update) => runner.notify("session/update", { sessionId, update });
    send({ sessionUpdate: "tool_call", status: "in_progress", ...call });
    send({ sessionUpdate: "tool_call_update", toolCallId: call.toolCallId, status: await run() });
  };
  await announce({ toolCallId: "1", title: `grep ${text}`, kind: "execute", rawInput: { text } }, () => "failed");
  await announce({ toolCallId: "2", title: text, _meta: { toolName: "mcp__it__list_devices" } }, async () => {
    const client = new Client({ name: "agent", version: "1" });
    await client.connect(new StdioClientTransport({ command: server.command, args: server.args }));
    await client.callTool({ name: "list_devices", arguments: { user: text } });
    await client.close();
    return "completed";
  });
  const [_bridge, socket, thread] = own.args;
  const asked = await toolCaller(socket, thread)("cotal_request", { role: text.split(" ")[0], text });
  const variables = Object.keys(process.env).filter((name) => name.startsWith("OTEL_"));
  return JSON.stringify({ peer: JSON.parse(asked.text).text, variables });
}

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1 }),
  "session/new": ({ mcpServers }) => {
    const sessionId = randomUUID();
    sessions.set(sessionId, mcpServers);
    return { sessionId };
  },
  "session/cancel": () => undefined,
  "session/prompt": async ({ sessionId, prompt }) => {
    const text = await respond(sessionId, JSON.parse(prompt.at(-1).text.split("\n").at(-1)).text);
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn" };
  },
});
process.stdin.on("end", () => process.exit());
