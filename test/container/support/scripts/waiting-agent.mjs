/** An ACP agent. For the prompt NAME, it creates /tmp/NAME.started, and stays in its turn until /tmp/NAME.finish exists. */
import { existsSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const sessionId = "only";

function report(sessionUpdate, text) {
  send({ method: "session/update", params: { sessionId, update: { sessionUpdate, content: { type: "text", text } } } });
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1, agentCapabilities: { loadSession: true } } });
  if (method === "session/new" || method === "session/load") send({ id, result: { sessionId } });
  if (method !== "session/prompt") continue;
  const name = JSON.parse(params.prompt[0].text.split("\n").findLast((text) => text.startsWith("{"))).text;
  writeFileSync(`/tmp/${name}.started`, "");
  while (!existsSync(`/tmp/${name}.finish`)) {
    // A silent turn would count as stalled.
    report("agent_thought_chunk", "Waiting.");
    await sleep(2000);
  }
  report("agent_message_chunk", name);
  send({ id, result: { stopReason: "end_turn" } });
}
