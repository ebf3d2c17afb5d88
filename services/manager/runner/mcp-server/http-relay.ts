/** Carries an agent program's messages to an MCP server that has a `url`. Its headers stay in the runner. */
import { type JSONRPCMessage, SdkHttpError, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import type { HttpServer } from "../../../../shared/agents/files/mcp-servers.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";
import { streamingFetch } from "../streaming-fetch.ts";
import { parseExactly } from "./call-meta.ts";

export type HttpRelay = { readonly send: (line: string) => void; readonly close: () => Promise<void> };

const INTERNAL_ERROR = -32603;
/** The id of the `initialize` that opens a further session. The program does not get its reply. */
const RENEWAL_ID = "cotal-renewal";

export const httpTransport = ({ url, headers = {} }: HttpServer): StreamableHTTPClientTransport =>
  new StreamableHTTPClientTransport(new URL(url), { fetch: streamingFetch, requestInit: { headers } });

export async function openHttpRelay(server: HttpServer, toProgram: (line: string) => void): Promise<HttpRelay> {
  let initialize: JSONRPCMessage | undefined;
  let renewed = Promise.withResolvers<void>();
  const unanswered = new Set<unknown>();
  const fail = (id: unknown, why: string): void => {
    if (id === RENEWAL_ID) renewed.resolve();
    if (unanswered.delete(id))
      toProgram(JSON.stringify({ jsonrpc: "2.0", id, error: { code: INTERNAL_ERROR, message: why } }));
  };

  const open = async (): Promise<StreamableHTTPClientTransport> => {
    const transport = httpTransport(server);
    // oxlint-disable-next-line unicorn/prefer-add-event-listener
    transport.onmessage = (message) => {
      const [id, version] = [at(message, "id"), at(message, "result", "protocolVersion")];
      if (typeof version === "string") transport.setProtocolVersion(version);
      if (id === RENEWAL_ID) return renewed.resolve();
      if (!("method" in message)) unanswered.delete(id);
      toProgram(JSON.stringify(message));
    };
    await transport.start();
    return transport;
  };
  const post = (transport: StreamableHTTPClientTransport, message: JSONRPCMessage): Promise<void> => {
    const why = "The server's reply broke off, so the outcome of the call is unknown.";
    return transport.send(message, { onRequestStreamEnd: () => "method" in message && fail(at(message, "id"), why) });
  };
  /** A conversation can outlast the server's session by days, and its program thinks that it talks to a process. */
  const renew = async (
    old: StreamableHTTPClientTransport,
    opening: JSONRPCMessage,
  ): Promise<StreamableHTTPClientTransport> => {
    const transport = await open();
    renewed = Promise.withResolvers();
    try {
      await post(transport, { ...opening, id: RENEWAL_ID });
      await renewed.promise;
      await transport.send({ jsonrpc: "2.0", method: "notifications/initialized" });
    } catch {
      // The repeated message then fails, and the next one tries again.
      await transport.close();
      return old;
    }
    return transport;
  };

  let current = open();
  await current;
  const send = async (message: JSONRPCMessage): Promise<void> => {
    const used = current;
    const transport = await used;
    try {
      await post(transport, message);
    } catch (thrown) {
      const isUnknownSession =
        thrown instanceof SdkHttpError && [400, 404].includes(thrown.status) && transport.sessionId !== undefined;
      if (!isUnknownSession || initialize === undefined) throw thrown;
      if (current === used) current = renew(transport, initialize);
      await post(await current, message);
    }
  };

  return {
    send: (line) => {
      const message = parseExactly(line) as JSONRPCMessage;
      if (at(message, "method") === "initialize") initialize = message;
      if ("method" in message && "id" in message) unanswered.add(message.id);
      send(message).catch((thrown: unknown) => {
        // The server's own text could repeat a header.
        const cause = thrown instanceof SdkHttpError ? `HTTP ${thrown.status}` : (thrown as Error).message;
        if ("method" in message) fail(at(message, "id"), `The server gave no result: ${cause}`);
      });
    },
    close: async () => (await current).close(),
  };
}
