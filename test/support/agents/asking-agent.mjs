/** An ACP agent that asks to run the text of each prompt as a command, and says what it was answered. Each costs 0.25. */
import { createInterface } from "node:readline";

const sessionId = "test";
let spent = 0;
const options = ["allow_once", "reject_once"].map((kind) => ({ kind, name: kind, optionId: kind }));
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const report = (update) => send({ method: "session/update", params: { sessionId, update } });

function finish(id, text) {
  report({ sessionUpdate: "usage_update", used: 1, size: 2, cost: { amount: (spent += 0.25), currency: "USD" } });
  report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
  send({ id, result: { stopReason: "end_turn" } });
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params, result } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1 } });
  if (method === "session/new") send({ id, result: { sessionId } });
  if (result !== undefined) finish(id, result.outcome.optionId);
  if (method !== "session/prompt") continue;
  const { kind, text } = JSON.parse(params.prompt[0].text.split("\n").at(-1));
  const toolCall = { toolCallId: `${id}`, kind: "execute", title: text, rawInput: { command: text } };
  if (kind === "denial") finish(id, `I was told: ${text}`);
  else send({ id, method: "session/request_permission", params: { sessionId, options, toolCall } });
}
