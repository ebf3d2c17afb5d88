/** An ACP agent that adds a line to the file that a prompt names. The first time, it then crashes or fails, as the name says. */
import { appendFileSync, existsSync } from "node:fs";
import { createInterface } from "node:readline";

const sessionId = "test";
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1 } });
  else if (method === "session/new") send({ id, result: { sessionId } });
  else if (method !== "session/prompt" && id !== undefined) send({ id, error: { code: -32_601, message: "unknown" } });
  if (method !== "session/prompt") continue;
  const [, file, mishap] = /Pay to (\S+\.(\w+))/.exec(params.prompt[0].text);
  const isFirst = !existsSync(file);
  appendFileSync(file, "paid\n");
  if (isFirst && mishap === "crash") process.exit(1);
  if (isFirst && mishap === "fail") {
    send({ id, error: { code: -32_603, message: "the model is overloaded" } });
    continue;
  }
  const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text: '{"receipt":"r"}' } };
  send({ method: "session/update", params: { sessionId, update } });
  send({ id, result: { stopReason: "end_turn" } });
}
