/** An ACP agent whose tool call never ends, unless its prompt says that the call hung. It then answers with that line. */
import { createInterface } from "node:readline";

const sessionId = "hanging";
const send = (message) => process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
const report = (update) => send({ method: "session/update", params: { sessionId, update } });
let promptId;

function takeTurn(id, prompt) {
  promptId = id;
  const text = prompt.split("\n").find((line) => line.includes("hung-call"));
  if (text === undefined) {
    const rawInput = { command: "npm run dev private-words" };
    report({ sessionUpdate: "tool_call", toolCallId: "1", title: "Terminal", kind: "execute", rawInput });
    return;
  }
  report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
  send({ id, result: { stopReason: "end_turn" } });
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "session/prompt") takeTurn(id, params.prompt[0].text);
  else if (method === "session/cancel") {
    report({ sessionUpdate: "tool_call_update", toolCallId: "1", status: "failed" });
    send({ id: promptId, result: { stopReason: "cancelled" } });
  } else send({ id, result: { protocolVersion: 1, sessionId } });
}
