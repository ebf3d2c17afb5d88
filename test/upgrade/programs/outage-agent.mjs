/** An ACP agent. From its first prompt with `ticket-17`, it fails those prompts for 40 seconds. */
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";

const OUTAGE_MS = 40_000;

const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
let outageEndsAt;

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1, agentCapabilities: {} } });
  if (method === "session/new") send({ id, result: { sessionId: randomUUID() } });
  if (method === "session/load") send({ id, error: { code: -32601, message: "Method not found" } });
  if (method !== "session/prompt") continue;
  if (line.includes("ticket-17") && Date.now() < (outageEndsAt ??= Date.now() + OUTAGE_MS)) {
    send({ id, error: { code: -32603, message: "Connection error." } });
    continue;
  }
  const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text: "Solved" } };
  send({ method: "session/update", params: { sessionId: params.sessionId, update } });
  send({ id, result: { stopReason: "end_turn" } });
}
