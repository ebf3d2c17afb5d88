/**
 * An ACP agent whose first argument is a file. While that file exists, each prompt fails with its text, after some
 * work that costs 0.25. Otherwise it answers with the file's name and its whole prompt. `--broken` fails its start.
 * Each prompt adds a line to FILE.prompts.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { createInterface } from "node:readline";

const [file, flag] = process.argv.slice(2);
const sessionId = `test-${process.pid}`;
let spent = 0;
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));
const report = (update) => send({ method: "session/update", params: { sessionId, update } });
const say = (text) => report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text } });

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") send({ id, result: { protocolVersion: 1 } });
  else if (flag === "--broken") send({ id, error: { code: -32_000, message: "Authentication required" } });
  else if (method === "session/new") send({ id, result: { sessionId } });
  else if (method === "session/load") send({ id, error: { code: -32_601, message: "Not supported" } });
  if (method !== "session/prompt") continue;
  report({ sessionUpdate: "usage_update", used: 1, size: 2, cost: { amount: (spent += 0.25), currency: "USD" } });
  if (existsSync(file)) {
    say(`${basename(file)} has done half of @it`);
    send({ id, error: { code: -32_603, message: readFileSync(file, "utf8") } });
  } else {
    say(`${basename(file)} read: ${params.prompt[0].text}`);
    send({ id, result: { stopReason: "end_turn" } });
  }
  appendFileSync(`${file}.prompts`, "prompt\n");
}
