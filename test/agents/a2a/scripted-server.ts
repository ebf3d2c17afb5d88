/** An A2A server that sends exactly the JSON that a test gives it, so that it can behave like a framework. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { text as readText } from "node:stream/consumers";

type SentPart = {
  text?: string;
  data?: { id: string; response: { confirmed: boolean } };
  metadata?: Record<string, unknown>;
};

export type Call = {
  readonly path: string;
  readonly headers: IncomingMessage["headers"];
  readonly method: string;
  readonly params: {
    id?: string;
    message?: { taskId?: string; contextId?: string; metadata?: Record<string, string>; parts: SentPart[] };
  };
  /** The text of the message's first part. */
  readonly text: string | undefined;
  readonly response: ServerResponse;
  readonly reply: (result: unknown) => void;
  readonly refuse: (code: number, message: string) => void;
  /** Sends events, and leaves the stream open. */
  readonly emit: (...results: unknown[]) => void;
};

export const cardOf = (streaming: boolean, fields: object = {}) => ({
  name: "support",
  capabilities: { streaming },
  supportedInterfaces: [{ url: "http://localhost:1/", protocolBinding: "JSONRPC", protocolVersion: "1.0", ...fields }],
});

export const agentMessage = (parts: object[]) => ({ messageId: crypto.randomUUID(), role: "ROLE_AGENT", parts });
const statusOf = (state: string, parts?: object[]) => ({
  state: `TASK_STATE_${state}`,
  message: parts && agentMessage(parts),
});
export const taskOf = (id: string, state: string, parts?: object[], artifacts: object[] = []) => ({
  id,
  contextId: "context",
  status: statusOf(state, parts),
  artifacts,
});
export const statusUpdate = (taskId: string, state: string, parts?: object[]) => ({
  statusUpdate: { taskId, contextId: "context", status: statusOf(state, parts) },
});
export const artifactUpdate = (taskId: string, artifactId: string, parts: object[], append = false) => ({
  artifactUpdate: { taskId, contextId: "context", append, artifact: { artifactId, parts } },
});

export async function startScriptedServer(card: object, handle: (call: Call) => unknown) {
  const calls: Call[] = [];
  /** `intercept` returns true if it has taken over the response. */
  const hooks: { intercept?: (request: IncomingMessage, body: string, response: ServerResponse) => boolean } = {};
  const respond = async (request: IncomingMessage, response: ServerResponse) => {
    const body = await readText(request);
    if (hooks.intercept?.(request, body, response) === true) return;
    if (request.method === "GET") return void response.end(JSON.stringify(card));
    const { id, method, params } = JSON.parse(body);
    const envelope = (fields: object) => JSON.stringify({ jsonrpc: "2.0", id, ...fields });
    const call: Call = {
      path: request.url ?? "",
      headers: request.headers,
      method,
      params,
      text: params.message?.parts[0].text,
      response,
      reply: (result) => void response.end(envelope({ result })),
      refuse: (code, message) => void response.end(envelope({ error: { code, message } })),
      emit: (...results) => {
        if (!response.headersSent) response.setHeader("content-type", "text/event-stream");
        for (const result of results) response.write(`data: ${envelope({ result })}\n\n`);
      },
    };
    calls.push(call);
    await handle(call);
  };
  const http = createServer((request, response) => void respond(request, response).catch(() => response.destroy()));
  await once(http.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(http.address() as { port: number }).port}`,
    calls,
    hooks,
    cancelled: () => calls.filter(({ method }) => /cancel/i.test(method)).map(({ params }) => params.id),
    stop: () => http.close().closeAllConnections(),
  };
}
