/** A minimal JSON-RPC peer for ACP and MCP. Their SDKs would triple the scripted agent's start time. */
import { connect } from "node:net";
import type { Readable, Writable } from "node:stream";
import { splitLines } from "../../../../shared/core/async/split-lines.ts";

type Message = { id?: number | string; method?: string; params?: never; result?: unknown; error?: { message: string } };

export type Peer = {
  readonly request: <T>(method: string, params: object) => Promise<T>;
  readonly notify: (method: string, params: object) => void;
};

export type CallTool = (name: string, args: object) => Promise<{ readonly ok: boolean; readonly text: string }>;

const METHOD_NOT_FOUND = -32601;
const INTERNAL_ERROR = -32603;

export function openPeer(input: Readable, output: Writable, methods: Record<string, (params: never) => unknown>): Peer {
  const pending = new Map<Message["id"], (response: Message) => void>();
  let lastId = 0;
  const send = (message: object): void => void output.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
  const respond = async ({ method = "", params }: Message): Promise<object> => {
    if (methods[method] === undefined)
      return { error: { code: METHOD_NOT_FOUND, message: `unknown method ${method}` } };
    try {
      return { result: await methods[method](params as never) };
    } catch (error) {
      return { error: { code: INTERNAL_ERROR, message: (error as Error).message } };
    }
  };
  const failPending = (error: Error): void => pending.forEach((settle) => settle({ error }));
  output.on("error", failPending);
  const receive = (line: string): void => {
    const message = JSON.parse(line) as Message;
    if (message.method === undefined) return pending.get(message.id)?.(message);
    void respond(message).then((response) => {
      if (message.id !== undefined) send({ id: message.id, ...response });
    });
  };
  const receiveAll = async (): Promise<void> => {
    for await (const line of splitLines(input)) receive(line);
  };
  receiveAll().catch((error: Error) => {
    // A malformed line must crash the agent. Otherwise it would keep running without reading its input.
    if (error instanceof SyntaxError) throw error;
    failPending(error);
  });
  return {
    request: <T>(method: string, params: object) =>
      new Promise<T>((resolve, reject) => {
        const id = (lastId += 1);
        pending.set(id, ({ result, error }) => {
          pending.delete(id);
          if (error === undefined) resolve(result as T);
          else reject(new Error(error.message));
        });
        send({ id, method, params });
      }),
    notify: (method, params) => send({ method, params }),
  };
}

/** Connects to the runner's MCP socket at the first call. */
export function toolCaller(path: string, thread?: string): CallTool {
  let connected: Promise<Peer> | undefined;
  const open = async (): Promise<Peer> => {
    const socket = connect(path);
    if (thread !== undefined) socket.write(`thread ${thread}\n`);
    const peer = openPeer(socket, socket, {});
    const clientInfo = { name: "cotal-scripted", version: "1" };
    await peer.request("initialize", { protocolVersion: "2025-06-18", capabilities: {}, clientInfo });
    peer.notify("notifications/initialized", {});
    return peer;
  };
  return async (name, args) => {
    const peer = await (connected ??= open());
    type Result = { isError?: boolean; content: { text: string }[] };
    const { isError, content } = await peer.request<Result>("tools/call", { name, arguments: args });
    return { ok: isError !== true, text: content.map(({ text }) => text).join("\n") };
  };
}
