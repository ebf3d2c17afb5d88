/** Mastra's A2AAgent. It has the arguments and the output of `../python/caller.py`. */
import { A2AAgent } from "@mastra/core/a2a";

const [address, , ...messages] = process.argv.slice(2);
const url = address.endsWith(".json") ? address : `${address}/.well-known/agent-card.json`;
const headers = { Authorization: `Bearer ${process.env.A2A_TOKEN}` };

async function converse(message) {
  const agent = new A2AAgent({ url, headers, protocolVersion: "1.0", timeoutMs: 120_000 });
  const options = { runId: crypto.randomUUID() };
  const first = await agent.generate(message, options);
  const { text, finishReason } =
    first.finishReason === "suspended" ? await agent.resumeGenerate("approve", options) : first;
  if (finishReason !== "stop") throw new Error(`${finishReason}: ${text}`);
  return { text };
}

const outcomes = messages.map((message) => converse(message).catch((error) => ({ error: String(error) })));
console.log(JSON.stringify(await Promise.all(outcomes)));
