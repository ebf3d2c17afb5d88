/** An ACP agent that answers each prompt with its working directory and, on the next lines, all that it was sent. */
import { createInterface } from "node:readline";

const sessionId = "test";
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1 } });
  if (method === "session/new") send({ id, result: { sessionId } });
  if (method !== "session/prompt") continue;
  const text = [process.cwd(), ...params.prompt.map((part) => part.text)].join("\n");
  const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
  send({ method: "session/update", params: { sessionId, update } });
  send({ id, result: { stopReason: "end_turn" } });
}
