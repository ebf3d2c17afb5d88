/** Mastra's A2AAgent. It has the arguments and the output of `../python/caller.py`. */
import { A2AAgent } from "@mastra/core/a2a";

const [address, , ...messages] = process.argv.slice(2);
const isOwnServer = address.endsWith(".json");
const url = isOwnServer ? address : `${address}/.well-known/agent-card.json`;
/** Its own server speaks A2A 0.3 by default. */
const version = isOwnServer ? {} : { protocolVersion: "1.0" };
const headers = { Authorization: `Bearer ${process.env.A2A_TOKEN}` };

async function converse(message) {
  const agent = new A2AAgent({ url, headers, ...version, timeoutMs: 120_000 });
  const options = { runId: crypto.randomUUID() };
  const first = await agent.generate(message, options);
  const { text, finishReason } =
    first.finishReason === "suspended" ? await agent.resumeGenerate("approve", options) : first;
  if (finishReason !== "stop") throw new Error(`${finishReason}: ${text}`);
  return { text };
}

const outcomes = messages.map((message) => converse(message).catch((error) => ({ error: String(error) })));
console.log(JSON.stringify(await Promise.all(outcomes)));
