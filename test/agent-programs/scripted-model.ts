/** A stand-in for the Gemini API that reads the inbox, then answers the message it finds in upper case. */
import Fastify from "fastify";
import { z } from "zod";

const ToolResult = z.object({ name: z.string(), response: z.object({ output: z.string().default("") }) });
const ModelRequest = z.object({
  contents: z.array(z.object({ parts: z.array(z.object({ functionResponse: ToolResult.optional() })) })),
  tools: z.array(z.object({ functionDeclarations: z.array(z.object({ name: z.string() })).default([]) })).default([]),
});
const Message = z.object({ from: z.string(), id: z.string(), text: z.string() });

/** Decides by content, not by order, because the agent also makes side requests. */
function nextPart({ contents, tools }: z.infer<typeof ModelRequest>): object {
  const results = contents.flatMap(({ parts }) => parts.flatMap(({ functionResponse }) => functionResponse ?? []));
  const resultOf = (tool: string) => results.find(({ name }) => name.endsWith(tool))?.response.output;
  const call = (tool: string, args: object): object => {
    const found = tools
      .flatMap(({ functionDeclarations }) => functionDeclarations)
      .find(({ name }) => name.endsWith(tool));
    return found === undefined ? { text: `${tool} is missing.` } : { functionCall: { name: found.name, args } };
  };
  const inbox = resultOf("cotal_inbox");
  if (inbox === undefined) return call("cotal_inbox", { waitSeconds: 20 });
  if (resultOf("cotal_dm") !== undefined) return { text: "Answered." };
  const message = Message.safeParse(JSON.parse(/\{.*\}/.exec(inbox)?.[0] ?? "{}")).data;
  if (message === undefined) return { text: `Unexpected inbox: ${inbox}` };
  return call("cotal_dm", { to: message.from, replyTo: message.id, text: message.text.toUpperCase() });
}

export async function startScriptedModel(): Promise<{ readonly url: string; readonly close: () => Promise<void> }> {
  const server = Fastify({ forceCloseConnections: true }).post("/*", async ({ url, body }, reply) => {
    if (url.includes("countTokens")) return { totalTokens: 10 };
    const content = { role: "model", parts: [nextPart(ModelRequest.parse(body))] };
    const response = { candidates: [{ content, finishReason: "STOP" }] };
    return url.includes("stream")
      ? reply.type("text/event-stream").send(`data: ${JSON.stringify(response)}\n\n`)
      : response;
  });
  return { url: await server.listen({ host: "127.0.0.1", port: 0 }), close: () => server.close() };
}
