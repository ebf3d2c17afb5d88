/** Runs the driver's task against a server that is a function, without a broker, a runner or a socket. */
import { assertNotFailed, resultOf } from "../../../services/manager/runner/drivers/a2a/answer/result.ts";
import { connectTo } from "../../../services/manager/runner/drivers/a2a/interfaces.ts";
import { RemoteTask } from "../../../services/manager/runner/drivers/a2a/task.ts";
import { cardOf } from "./scripted-server.ts";

/** In a stream, the connection breaks here. */
export const BREAK = Symbol("break");

export type Script = {
  /** The results in the stream. A string is sent as it is. Without streaming, the last is the reply. */
  readonly events: readonly unknown[];
  /** Absent if the server does not store its task. */
  readonly stored?: { readonly history?: readonly object[] } | undefined;
  readonly card?: object;
  readonly persona?: object;
  /** What an earlier runner has stored about the message. */
  readonly sent?: object;
  /** The conversation's ids, after an earlier message. */
  readonly remote?: object;
};

export type Outcome = {
  readonly state: "answered" | "needs-input" | "failed";
  readonly text: string;
  /** Each state of the draft that the sender has seen. */
  readonly drafts: string[];
  readonly log: string[];
  readonly methods: string[];
};

const ORIGIN = "http://localhost:1";

function streamOf(events: readonly unknown[], envelope: (result: unknown) => string): Response {
  const unsent = [...events];
  const body = new ReadableStream(
    {
      async pull(output) {
        const event = unsent.shift();
        if (event === undefined) return output.close();
        // An error would discard the events that are still queued.
        if (event === BREAK) return void setTimeout(() => output.error(new TypeError("terminated")));
        output.enqueue(Buffer.from(`data: ${typeof event === "string" ? event : envelope(event)}\n\n`));
      },
    },
    { highWaterMark: 0 },
  );
  return new Response(body, { headers: { "content-type": "text/event-stream" } });
}

export async function askScript({
  events,
  stored,
  card = cardOf(true),
  persona,
  sent,
  remote,
}: Script): Promise<Outcome> {
  const seen = { drafts: [] as string[], log: [] as string[], methods: [] as string[] };
  const send = async (url, { body }) => {
    if (body === undefined) return new Response("", { status: 404 });
    // With HTTP+JSON, the method is in the path, and a result has no envelope.
    const { id, method = String(url), params } = JSON.parse(body);
    const envelope = (result: unknown) => JSON.stringify(id === undefined ? result : { jsonrpc: "2.0", id, result });
    seen.methods.push(method);
    if (/stream/i.test(method)) return streamOf(events, envelope);
    if (/send/i.test(method)) return new Response(envelope(events.at(-1)));
    if (stored === undefined)
      return Response.json({ jsonrpc: "2.0", id, error: { code: -32_001, message: "No task" } });
    return new Response(envelope({ ...stored, history: stored.history?.slice(-(params.historyLength ?? 0)) }));
  };
  const server = { url: ORIGIN, origins: [ORIGIN], ...persona };
  const message = { key: "key", from: "local.ann", text: "Hello", parts: [], files: [], trace: {} };
  const sentMessages = sent && [{ key: "key", messageId: "sent", sends: 1, ...sent }];
  const { signal } = new AbortController();
  let draft = "";
  const task = new RemoteTask({
    ...(await connectTo(server, card, send)),
    server,
    store: { state: { sentMessages }, save: () => undefined, saveSoon: () => undefined },
    memory: { remote },
    message,
    listener: { text: (text) => seen.drafts.push((draft += text)), endPassage: () => (draft = "") },
    signal,
    onUpdate: () => undefined,
    log: (line) => seen.log.push(line),
  });
  try {
    await task.run();
    assertNotFailed(task);
    const { text, question } = await resultOf(task, { server }, { message, signal });
    // The runner fails a request whose answer is empty.
    return { ...seen, text, state: question ? "needs-input" : text === "" ? "failed" : "answered" };
  } catch (error) {
    if (error instanceof TypeError && error.message !== "terminated") throw error;
    return { ...seen, state: "failed", text: error.message };
  }
}
