/** A stand-in for OpenAI's Responses API, which plays the refund agent of docs/teams/python.md. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

type Item = { role?: string; content?: string; type?: string; name?: string; output?: unknown };
type Output = { readonly pieces: string[]; readonly call?: [name: string, args: object]; readonly fails?: boolean };

/** Decides by the last message, and by the results of the tools that were called for it. */
function outputFor(input: Item[]): Output {
  const start = input.findLastIndex(({ role }) => role === "user");
  const text = input[start].content;
  const results = input.slice(start).flatMap(({ output }) => (output === undefined ? [] : JSON.stringify(output)));
  if (text.includes("Break down")) return { pieces: ["Order "], fails: true };
  if (text.includes("How many messages"))
    return { pieces: [String(input.filter(({ role }) => role === "user").length)] };
  if (text.includes("Ask me back"))
    return results.length === 0
      ? { pieces: [], call: ["cotal_ask_user", { question: "Which order?" }] }
      : { pieces: [] };
  if (!text.includes("Refund order 18")) return { pieces: ["Order 17 ", "is on its way."] };
  if (results.length === 0)
    return { pieces: ["Let me check. "], call: ["cotal_request", { role: "billing", text: "Is order 18 paid?" }] };
  if (!results[0].includes("I am billing")) return { pieces: [`Billing did not answer: ${results[0]}`] };
  if (results.length === 1) return { pieces: [], call: ["refund", { order: 18 }] };
  return { pieces: [results[1].includes("is refunded") ? "Order 18 is refunded." : "Nothing was refunded."] };
}

async function* eventsOf({ pieces, call, fails }: Output) {
  const response = { id: randomUUID(), object: "response", created_at: 1, model: "fake", tools: [], output: [] };
  yield { type: "response.created", response };
  const id = randomUUID();
  for (const delta of pieces) {
    yield { type: "response.output_text.delta", item_id: id, output_index: 0, content_index: 0, delta };
    await sleep(500);
  }
  if (fails) return yield { type: "error", error: { message: "out of paper" } };
  const content = [{ type: "output_text", text: pieces.join(""), annotations: [] }];
  const output: object[] = [{ type: "message", id, role: "assistant", status: "completed", content }];
  if (call)
    output.push({ type: "function_call", call_id: randomUUID(), name: call[0], arguments: JSON.stringify(call[1]) });
  for (const [index, item] of output.entries()) yield { type: "response.output_item.done", output_index: index, item };
  yield { type: "response.completed", response: { ...response, status: "completed", output } };
}

/** `env` points the Agents SDK at it. */
export async function startResponsesModel() {
  const respond = async (request: IncomingMessage, response: ServerResponse) => {
    const { input } = (await json(request)) as { input: Item[] };
    response.setHeader("content-type", "text/event-stream");
    for await (const event of eventsOf(outputFor(input))) response.write(`data: ${JSON.stringify(event)}\n\n`);
    response.end();
  };
  const http = createServer((request, response) => void respond(request, response).catch(() => response.destroy()));
  await once(http.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(http.address() as { port: number }).port}/v1`;
  return {
    env: { OPENAI_API_KEY: "for-the-fake-model", OPENAI_BASE_URL: url, OPENAI_AGENTS_DISABLE_TRACING: "1" },
    stop: () => http.close().closeAllConnections(),
  };
}
