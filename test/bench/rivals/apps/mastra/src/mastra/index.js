/** The support desk of the benchmark `rivals`, as a Mastra agent. */
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { Mastra } from "@mastra/core";
import { Agent } from "@mastra/core/agent";
import { LibSQLStore } from "@mastra/libsql";
import { Memory } from "@mastra/memory";

const model = createOpenAICompatible({ name: "mock", baseURL: process.env.MODEL_URL })("mock");
const specialist = (id) =>
  new Agent({
    id,
    name: id,
    description: `Answers ${id} questions`,
    instructions: `You are the ${id} specialist.`,
    model,
  });
const support = new Agent({
  id: "support",
  name: "support",
  instructions: "Help customers. Ask both specialists.",
  model,
  agents: { billing: specialist("billing"), shipping: specialist("shipping") },
  memory: new Memory(),
});

export const mastra = new Mastra({
  agents: { support },
  storage: new LibSQLStore({ id: "db", url: "file:mastra.db" }),
  server: { host: "127.0.0.1", port: Number(process.env.PORT) },
});
