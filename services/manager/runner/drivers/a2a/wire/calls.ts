/** Sends messages and reads tasks. The SDK builds each request and reports HTTP errors, and `events.ts` reads the reply. */
import { type AgentCard, type GetTaskRequest, type SendMessageRequest, type Task, parseSseStream } from "@a2a-js/sdk";
import {
  type Client,
  ClientFactory,
  JsonRpcTransportFactory,
  type RequestOptions,
  RestTransportFactory,
} from "@a2a-js/sdk/client";
import { fromJsonRpcErrorResponse } from "@a2a-js/sdk/errors";
import { isObject } from "../../../../../../shared/core/contract/json.ts";
import { type Received, type UnreadEvent, readEvent } from "./events.ts";
import { parseReply, textField, unreadOf } from "./fields.ts";
import type { WireOptions } from "./parts.ts";

export type Calls = {
  /** Yields the one event that is the reply. */
  readonly send: (request: SendMessageRequest, options: RequestOptions) => AsyncIterable<Received>;
  readonly stream: (request: SendMessageRequest, options: RequestOptions) => AsyncIterable<Received>;
  readonly getTask: (request: GetTaskRequest, options: RequestOptions) => Promise<Task>;
};

/** The server has sent an error in place of a result. */
export class ErrorEvent extends Error {}

export const legacyCompat = { enabled: true };
const KEEP_ALIVE = /^(?:ping|heartbeat|keep-?alive)$/i;
/** OpenAI's mark for the end of a stream. */
const END_MARK = "[DONE]";

/** Carries a successful response past the SDK's parser. */
class Intercepted extends Error {
  readonly response: Response;

  constructor(response: Response) {
    super("the response was intercepted");
    this.response = response;
  }
}

export function createClient(card: AgentCard, fetchImpl: typeof fetch): Promise<Client> {
  const options = { fetchImpl, legacyCompat };
  const transports = [new JsonRpcTransportFactory(options), new RestTransportFactory(options)];
  return new ClientFactory({ transports }).createFromAgentCard(card);
}

export const describeUnread = ({ problem, value }: UnreadEvent): string => `it sent ${problem}: ${value.shape}`;

export async function createCalls(card: AgentCard, send: typeof fetch): Promise<Calls> {
  const client = await createClient(card, async (input, init) => {
    const response = await send(input, init);
    if (response.ok) throw new Intercepted(response);
    return response;
  });
  const wire = { isDataNested: client.transport.protocolName === "HTTP+JSON" && client.protocolVersion === "0.3" };
  return {
    async *send(request, options) {
      yield readEvent(await resultIn(await responseOf(client.sendMessage(request, options))), wire);
    },
    async *stream(request, options) {
      yield* eventsIn(await responseOf(client.sendMessageStream(request, options).next()), wire);
    },
    async getTask(request, options) {
      const result = await resultIn(await responseOf(client.getTask(request, options)));
      const event = readEvent(isObject(result) && "task" in result ? result : { task: result }, wire);
      if (event.$case === "task") return event.value;
      throw new Error(`it sent a task that Cotal cannot read: ${unreadOf(result).shape}`);
    },
  };
}

function responseOf(call: Promise<unknown>): Promise<Response> {
  return call.then(
    () => Promise.reject(new Error("the call was not sent")),
    (thrown: unknown) => (thrown instanceof Intercepted ? thrown.response : Promise.reject(thrown as Error)),
  );
}

async function resultIn(response: Response): Promise<unknown> {
  const json = parseReply(await response.text());
  const type = response.headers.get("content-type") ?? "none";
  if (json === undefined) throw new Error(`its reply is not JSON (Content-Type: ${type})`);
  const error = errorIn(json);
  if (error !== undefined) throw fromJsonRpcErrorResponse({ jsonrpc: "2.0", id: null, error });
  return withoutEnvelope(json);
}

async function* eventsIn(response: Response, wire: WireOptions): AsyncIterable<Received> {
  if (response.headers.get("content-type")?.toLowerCase().startsWith("text/event-stream") !== true) {
    yield readEvent(await resultIn(response), wire);
    return;
  }
  for await (const { type, data } of parseSseStream(response)) {
    if (KEEP_ALIVE.test(type) || data.trim() === END_MARK || data.trim() === "") continue;
    const json = parseReply(data);
    const error = errorIn(json);
    if (error !== undefined) throw new ErrorEvent(`it sent the error ${error.code}: ${error.message}`);
    yield json === undefined
      ? { $case: "unread", problem: "an event that is not JSON", value: { shape: "Failed to parse", texts: [data] } }
      : readEvent(withoutEnvelope(json), wire);
  }
}

function errorIn(json: unknown): { code: number; message: string } | undefined {
  const error = isObject(json) ? json["error"] : undefined;
  if (typeof error === "string" && error !== "") return { code: 0, message: error };
  return isObject(error) ? { code: Number(error["code"] ?? 0), message: textField(error, "message") } : undefined;
}

const withoutEnvelope = (json: unknown): unknown =>
  isObject(json) && "jsonrpc" in json && "result" in json ? json["result"] : json;
