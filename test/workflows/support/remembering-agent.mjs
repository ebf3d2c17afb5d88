/**
 * An ACP agent that answers with every prompt of its conversation so far. It stores conversations in the directory that
 * its argument names, and without one cannot reopen them. The prompt `serve` leaves a process running.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

const [directory] = process.argv.slice(2);
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
let prompts = [];

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  const { sessionId = randomUUID() } = params;
  if (method === "initialize")
    send({ id, result: { protocolVersion: 1, agentCapabilities: { loadSession: directory !== undefined } } });
  if (method === "session/new") send({ id, result: { sessionId } });
  if (method === "session/load") {
    if (directory !== undefined) prompts = JSON.parse(readFileSync(join(directory, sessionId), "utf8"));
    send({ id, result: {} });
  }
  if (method !== "session/prompt") continue;
  prompts.push(JSON.parse(params.prompt[0].text.split("\n").at(-1)).text);
  if (prompts.at(-1) === "serve") spawn("sleep", ["600"], { stdio: "ignore" });
  if (directory !== undefined) writeFileSync(join(directory, sessionId), JSON.stringify(prompts));
  const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text: prompts.join(" ") } };
  send({ method: "session/update", params: { sessionId, update } });
  send({ id, result: { stopReason: "end_turn", usage: { inputTokens: 90, outputTokens: 10, totalTokens: 100 } } });
}
