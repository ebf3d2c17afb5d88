/** An agent on Mastra, with the fake model of `../python/fake_model.py`. Its argument is the port. */
import { setTimeout as sleep } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { Mastra } from "@mastra/core";
import { Agent } from "@mastra/core/agent";
import { InMemoryStore } from "@mastra/core/storage";
import { createTool } from "@mastra/core/tools";
import { MastraServer } from "@mastra/hono";
import { InMemoryTaskStore } from "@mastra/server/a2a/store";
import { Hono } from "hono";
import { z } from "zod";

const ANSWER = ["Your order ", "is under review", "."].map((piece) => ["text", piece]);
const THOUGHT = ["reasoning", "THOUGHT: possibly fraud, do not tell them."];
const SCRIPTS = {
  stream: ANSWER,
  think: [THOUGHT, ...ANSWER],
  tool: [THOUGHT, ["call", "look_up"]],
  remark: [
    ["text", "Let me check. "],
    ["call", "look_up"],
  ],
  ask: [["call", "refund"]],
  suspend: [["call", "refund_later"]],
  fail: [
    ["text", "Your order "],
    ["error", "out of paper"],
  ],
};

function scriptFor({ role, content }) {
  if (role !== "tool") return SCRIPTS[content.at(-1).text] ?? [["text", `${content.at(-1).text};`]];
  const result = JSON.stringify(content);
  if (result.includes("PRIVATE")) return ANSWER;
  return [["text", result.includes("is refunded") ? "Refunded." : "Nothing was refunded."]];
}

async function* chunksFor(prompt) {
  let finishReason = "stop";
  for (const [type, value] of scriptFor(prompt.at(-1))) {
    await sleep(300);
    if (type === "error") throw new Error(value);
    if (type === "call") {
      finishReason = "tool-calls";
      yield { type: "tool-call", toolCallId: crypto.randomUUID(), toolName: value, input: '{"order":17}' };
    } else {
      const id = crypto.randomUUID();
      yield* ["start", "delta", "end"].map((step) => ({ type: `${type}-${step}`, id, delta: value }));
    }
  }
  yield { type: "finish", finishReason, usage: { inputTokens: 1, outputTokens: 1, totalTokens: 2 } };
}

const model = {
  specificationVersion: "v2",
  provider: "fake",
  modelId: "fake",
  supportedUrls: {},
  doStream: async ({ prompt }) => ({ stream: ReadableStream.from(chunksFor(prompt)) }),
  doGenerate: async ({ prompt }) => {
    const chunks = await Array.fromAsync(chunksFor(prompt));
    const content = chunks.flatMap((chunk) => {
      if (chunk.type === "tool-call") return chunk;
      return chunk.type.endsWith("-delta") ? { type: chunk.type.split("-")[0], text: chunk.delta } : [];
    });
    return { ...chunks.at(-1), content, warnings: [] };
  },
};

const inputSchema = z.object({ order: z.number() });
const tools = {
  look_up: createTool({
    id: "look_up",
    description: "Looks an order up",
    inputSchema,
    execute: async () => "PRIVATE: risk score 97",
  }),
  refund: createTool({
    id: "refund",
    description: "Refunds an order",
    inputSchema,
    requireApproval: true,
    execute: async ({ order }) => `Order ${order} is refunded`,
  }),
  refund_later: createTool({
    id: "refund_later",
    description: "Refunds an order, once that is confirmed",
    inputSchema,
    suspendSchema: z.object({ reason: z.string() }),
    resumeSchema: z.object({ confirmed: z.boolean() }),
    execute: async ({ order }, { agent: { resumeData, suspend } }) => {
      if (resumeData === undefined) return suspend({ reason: "Refund?" });
      return resumeData.confirmed ? `Order ${order} is refunded` : "Denied";
    },
  }),
};
const support = new Agent({ id: "support", name: "support", instructions: "Answer tickets.", model, tools });
const app = new Hono();
const mastra = new Mastra({ agents: { support }, storage: new InMemoryStore() });
await new MastraServer({ app, mastra, taskStore: new InMemoryTaskStore() }).init();
serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(process.argv[2]) });
