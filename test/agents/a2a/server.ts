/** An agent on the official JavaScript SDK of A2A. It knows nothing of Cotal. A message's first word can be a command. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { text as readText } from "node:stream/consumers";
import { TaskState, formatSSEEvent } from "@a2a-js/sdk";
import {
  AgentEvent,
  DefaultRequestHandler,
  InMemoryTaskStore,
  JsonRpcTransportHandler,
  ServerCallContext,
} from "@a2a-js/sdk/server";

const part = ($case: string, value: unknown, filename = "") => ({ content: { $case, value }, filename, mediaType: "" });

/** Returns true if it has taken over the response. */
type Intercept = (request: IncomingMessage, body: string, response: ServerResponse) => boolean;
/** Returns the answer to the command `relay`. */
type Relay = (argument: string, metadata: Record<string, string>) => Promise<string>;

/** `executor` replaces the commands. */
export async function startA2aServer({ streaming = true, cardUrl = "http://localhost:1/rpc", executor = null } = {}) {
  const seen = { executions: [] as string[], cancels: 0, authorizations: [] as (string | undefined)[] };
  const contexts = new Map<string, string>();
  const released = Promise.withResolvers<void>();
  const hooks: { intercept?: Intercept; relay?: Relay } = {};

  const execute = async ({ taskId, contextId, userMessage, task }, bus) => {
    const text: string = userMessage.parts[0].content.value;
    const [command, argument] = text.split(/\s/);
    const setState = (state: TaskState, remark?: string) => {
      const message = remark && { messageId: crypto.randomUUID(), role: 2, parts: [part("text", remark)] };
      bus.publish(AgentEvent.statusUpdate({ taskId, contextId, status: { state, message } }));
    };
    const add = (content: object, append = false) =>
      bus.publish(
        AgentEvent.artifactUpdate({ taskId, contextId, append, artifact: { artifactId: "a", parts: [content] } }),
      );
    seen.executions.push(text);
    contexts.set(contextId, `${contexts.get(contextId) ?? ""}${text};`);
    bus.publish(
      AgentEvent.task(
        task ?? {
          id: taskId,
          contextId,
          status: { state: TaskState.TASK_STATE_SUBMITTED },
          artifacts: [],
          history: [],
        },
      ),
    );
    setState(TaskState.TASK_STATE_WORKING);
    if (command === "question") return setState(TaskState.TASK_STATE_INPUT_REQUIRED, "Which order?");
    if (command === "fail") return setState(TaskState.TASK_STATE_FAILED, "out of paper");
    if (command === "hold") {
      add(part("text", "Working"));
      await released.promise;
      add(part("text", ", done"), true);
    } else if (command === "copy") add(part("raw", userMessage.parts[1].content.value, "copy.bin"));
    else if (command === "relay") add(part("text", await hooks.relay?.(argument, userMessage.metadata)));
    else if (command === "link") add(part("url", argument));
    else if (text.includes("JSON object"))
      add(part("data", { order: Number(/\d+/.exec(text)), wantsRefund: /refund order/i.test(text) }));
    else add(part("text", task === undefined ? contexts.get(contextId) : `continued with ${text}`));
    setState(TaskState.TASK_STATE_COMPLETED);
  };
  const cancelTask = async (taskId, bus) => {
    seen.cancels += 1;
    bus.publish(AgentEvent.statusUpdate({ taskId, status: { state: TaskState.TASK_STATE_CANCELED } }));
  };
  const card = {
    name: "orders",
    capabilities: { streaming },
    supportedInterfaces: [{ url: cardUrl, protocolBinding: "JSONRPC", protocolVersion: "1.0" }],
    skills: [{ id: "track", name: "Track orders", description: "Finds a parcel" }],
  };

  let transport: JsonRpcTransportHandler;
  const respond = async (request: IncomingMessage, response: ServerResponse) => {
    const body = await readText(request);
    seen.authorizations.push(request.headers.authorization);
    if (hooks.intercept?.(request, body, response) === true) return;
    if (request.method === "GET")
      return void response.end(request.url === "/report.txt" ? "a report" : JSON.stringify(card));
    const result = await transport.handle(body, new ServerCallContext({ requestedVersion: "1.0" }));
    if (!(Symbol.asyncIterator in result)) return void response.end(JSON.stringify(result));
    response.setHeader("content-type", "text/event-stream");
    for await (const event of result) response.write(formatSSEEvent(event));
    response.end();
  };
  const http = createServer((request, response) => void respond(request, response).catch(() => response.destroy()));
  /** Starts without any of its earlier tasks. */
  const listen = async (port: number) => {
    contexts.clear();
    transport = new JsonRpcTransportHandler(
      new DefaultRequestHandler(card, new InMemoryTaskStore(), executor ?? { execute, cancelTask }),
    );
    await once(http.listen(port, "127.0.0.1"), "listening");
  };
  await listen(0);
  const { port } = http.address() as { port: number };
  return {
    url: `http://127.0.0.1:${port}`,
    card,
    seen,
    hooks,
    release: () => released.resolve(),
    stop: () => http.close().closeAllConnections(),
    restart: () => listen(port),
  };
}
