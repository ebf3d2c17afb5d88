/**
 * An ACP agent that stands for a model without tools. A message's text is a JSON array of replies, and each attempt gets
 * the next one. It logs each message and the `_meta` of its prompt to `prompts.jsonl`.
 */
import { randomUUID } from "node:crypto";
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";

const attempts = new Map();
const send = (message) => console.log(JSON.stringify({ jsonrpc: "2.0", ...message }));

const methods = {
  initialize: () => ({ protocolVersion: 1 }),
  "session/new": () => ({ sessionId: randomUUID() }),
  "session/prompt": ({ sessionId, prompt, _meta: meta }) => {
    const message = JSON.parse(prompt.at(-1).text.split("\n").at(-1));
    appendFileSync("prompts.jsonl", `${JSON.stringify({ ...message, meta })}\n`);
    const attempt = message.lastAttempt === undefined ? 0 : attempts.get(message.text) + 1;
    attempts.set(message.text, attempt);
    const replies = JSON.parse(message.text);
    const content = { type: "text", text: replies[attempt] ?? replies.at(-1) };
    send({
      method: "session/update",
      params: { sessionId, update: { sessionUpdate: "agent_message_chunk", content } },
    });
    return { stopReason: "end_turn" };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (id !== undefined) send({ id, result: methods[method]?.(params) ?? {} });
}
