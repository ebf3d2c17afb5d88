/** A model's server that a test scripts. It speaks OpenAI's, Anthropic's or Google's API. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { type Prompt, type Provider, type Reply, WIRES } from "./wire.ts";

export type ModelCall = Prompt & {
  readonly body: Record<string, unknown>;
  readonly headers: IncomingMessage["headers"];
  /** The text of the last user's message. */
  readonly question: string;
  /** The results that have come since then. */
  readonly results: string[];
  readonly at: number;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
};

type Failure = {
  status: number;
  message?: string;
  type?: string;
  headers?: Record<string, string>;
  details?: object[];
};

/** With `breaksOff`, the stream ends after its first events. `beforeEnd` delays its last ones. */
export type Scripted = string | Failure | (Reply & { breaksOff?: "end" | "reset"; beforeEnd?: Promise<unknown> });
export type Script = (call: ModelCall) => Scripted | Promise<Scripted>;

const ANY_LOOPBACK_PORT = { port: 0, host: "127.0.0.1" };
export const TOKENS = { input: 100, output: 10 };

export async function startModel(script: Script, provider: Provider = "openai", address = ANY_LOOPBACK_PORT) {
  const wire = WIRES[provider];
  const calls: ModelCall[] = [];

  async function respond(request: IncomingMessage, response: ServerResponse) {
    const body = (await json(request)) as never;
    if (!wire.path.test(request.url ?? "")) return void response.writeHead(404).end("404 page not found");
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    const prompt = wire.read(body);
    const last = prompt.messages.findLastIndex(({ role }) => role === "user");
    const results = prompt.messages.slice(last + 1).flatMap(({ role, text }) => (role === "tool" ? text : []));
    const question = prompt.messages[last]?.text ?? "";
    const call = {
      ...prompt,
      body,
      headers: request.headers,
      question,
      results,
      at: Date.now(),
      signal: closed.signal,
    };
    calls.push(call);

    const given = await model.script(call);
    const reply = typeof given === "string" ? { text: given } : given;
    if ("status" in reply) {
      response.writeHead(reply.status, { "content-type": "application/json", ...reply.headers });
      return void response.end(JSON.stringify(wire.error({ message: "It failed.", ...reply })));
    }
    response.writeHead(200, { "content-type": "text/event-stream" });
    const { start, end } = wire.events({ tokens: TOKENS, ...reply });
    const write = (event: { type?: string }) =>
      response.write(`${provider === "anthropic" ? `event: ${event.type}\n` : ""}data: ${JSON.stringify(event)}\n\n`);
    start.forEach(write);
    if (reply.breaksOff === "reset") return void response.write("\n", () => response.destroy());
    if (reply.breaksOff === "end") return void response.end();
    await reply.beforeEnd;
    end.forEach(write);
    response.end(provider === "openai" ? "data: [DONE]\n\n" : "");
  }

  const server = createServer((request, response) => void respond(request, response).catch(() => response.destroy()));
  await once(server.listen({ ...address, backlog: 2048 }), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`;
  const model = {
    url,
    calls,
    script,
    /** The fields of a persona that uses this server. */
    fields: { agent: "model", provider, url, model: wire.model } as const,
    stop: () => {
      server.close();
      server.closeAllConnections();
    },
  };
  return model;
}

export type StandIn = Awaited<ReturnType<typeof startModel>>;
