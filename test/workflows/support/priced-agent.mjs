/**
 * An ACP agent that repeats each prompt. A prompt takes 10 tokens per character, and costs 0.25 with `--priced`. It works
 * on the prompt `endless` until that is cancelled, and then reports nothing; a repeat of it ends like any other.
 */
import { createInterface } from "node:readline";

const sessionId = "test";
let spent = 0;
let endless;
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const report = (update) => send({ method: "session/update", params: { sessionId, update } });

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1 } });
  if (method === "session/new") send({ id, result: { sessionId } });
  if (method === "session/cancel") send({ id: endless, result: { stopReason: "cancelled" } });
  if (method !== "session/prompt") continue;
  const { text } = JSON.parse(params.prompt[0].text.split("\n").at(-1));
  if (text === "endless" && endless === undefined) {
    endless = id;
    report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text: "Working." } });
    continue;
  }
  const cost = { amount: (spent += 0.25), currency: "USD" };
  if (process.argv.includes("--priced")) report({ sessionUpdate: "usage_update", used: 1, size: 2, cost });
  report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });
  send({ id, result: { stopReason: "end_turn", usage: { totalTokens: 10 * text.length } } });
}
