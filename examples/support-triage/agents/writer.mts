/**
 * An agent for a model at any OpenAI-compatible endpoint, with threads, streaming, schemas and a tool.
 * It needs `npm install openai`. See docs/teams/own-model.md.
 */
import { readFileSync } from "node:fs";
import { type IncomingRequest, type RequestAnswer, connect, managedAgent } from "cotal";
import OpenAI from "openai";
import type { RunnableToolFunction } from "openai/lib/RunnableFunction";

type Message = { readonly role: "system" | "user" | "assistant"; readonly content: string };

const MAX_THREADS = 1000;
/** About 1,000 tokens. The model does not see a thread's older messages. */
const MAX_HISTORY_LENGTH = 4000;
const MAX_OUTPUT_TOKENS = 1000;

const { MODEL_URL, MODEL_NAME = "", MODEL_KEY, MODEL_TOOLS, COTAL_INSTRUCTIONS_FILE = "" } = process.env;
// Otherwise the library would send everything to OpenAI.
if (!MODEL_URL) throw new Error("set MODEL_URL to the endpoint, such as http://127.0.0.1:11434/v1");
const { completions } = new OpenAI({ baseURL: MODEL_URL, apiKey: MODEL_KEY }).chat;
const instructions: Message = { role: "system", content: readFileSync(COTAL_INSTRUCTIONS_FILE, "utf8") };
const session = await connect(managedAgent());
/** The least recently used comes first. */
const threads = new Map<string, Message[]>();

const lookUpOrder: RunnableToolFunction<{ order: number }> = {
  type: "function",
  function: {
    name: "look_up_order",
    description: "Returns the status of an order",
    parameters: { type: "object", properties: { order: { type: "integer" } }, required: ["order"] },
    parse: JSON.parse,
    // The service checks the arguments. The model reads its errors, such as that there is no such order.
    function: (args) => session.endpoints.call("com.example.orders", "look-up", args).then(({ data }) => data, String),
  },
};

function remember(conversation: string, messages: Message[]): void {
  const lengthOf = (all: Message[]): number => all.reduce((sum, { content }) => sum + content.length, 0);
  // A question and its answer go together. The latest pair always stays.
  while (messages.length > 2 && lengthOf(messages) > MAX_HISTORY_LENGTH) messages.splice(0, 2);
  threads.delete(conversation);
  threads.set(conversation, messages);
  const [oldest = ""] = threads.keys();
  if (threads.size > MAX_THREADS) threads.delete(oldest);
}

function startModel(messages: Message[], { jsonSchema, signal }: IncomingRequest) {
  const body = {
    model: MODEL_NAME,
    messages: [instructions, ...messages],
    max_tokens: MAX_OUTPUT_TOKENS,
    stream: true,
    stream_options: { include_usage: true },
    ...(jsonSchema && {
      response_format: { type: "json_schema", json_schema: { name: "answer", schema: jsonSchema } } as const,
    }),
  } satisfies OpenAI.ChatCompletionCreateParams;
  if (MODEL_TOOLS === "false") return completions.stream(body, { signal });
  return completions.runTools({ ...body, tools: [lookUpOrder] }, { signal });
}

async function answer(request: IncomingRequest): Promise<RequestAnswer> {
  if (request.schema && !request.jsonSchema) throw new Error("this agent takes jsonSchema, and not schema");
  const history = threads.get(request.conversation);
  const messages: Message[] = [...(history ?? []), { role: "user", content: request.text }];
  const model = startModel(messages, request);
  model.on("content", request.write).on("functionToolCall", request.restart);

  const [choice] = (await model.finalChatCompletion()).choices;
  const { total_tokens: tokens } = await model.totalUsage();
  const facts = { conversationLost: request.isFollowUp && !history, ...(tokens > 0 && { usage: { tokens } }) };
  const text = choice?.message.content;
  if (choice?.finish_reason !== "stop" || !text)
    return { ...facts, state: "failed", text: `The model gave no complete answer (${choice?.finish_reason}).` };

  remember(request.conversation, [...messages, { role: "assistant", content: text }]);
  return {
    ...facts,
    ...(request.jsonSchema ? { value: JSON.parse(text) as NonNullable<RequestAnswer["value"]> } : { text }),
  };
}

session.onRequest(answer, { concurrency: 16 });

process.once("SIGTERM", () => void session.drain());
const error = await session.closed;
if (error !== undefined) throw error;
