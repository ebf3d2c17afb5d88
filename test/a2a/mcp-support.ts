/** The official MCP client for a publication. */
import { Client, type RequestOptions, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { onTestFinished } from "vitest";

/** `legacy` begins with a handshake, and `auto` uses the revision that has none. */
export async function mcpClientOf(url: string, token: string, mode: "auto" | "legacy" = "auto") {
  const client = new Client({ name: "test", version: "1" }, { versionNegotiation: { mode } });
  const requestInit = { headers: { authorization: `Bearer ${token}` } };
  const transport = new StreamableHTTPClientTransport(new URL(`${url}/mcp`), { requestInit });
  await client.connect(transport);
  onTestFinished(() => client.close());
  /** Returns the fields of the first block, with the other blocks as `attached`. */
  const ask = async (args: Record<string, unknown>, options?: RequestOptions) => {
    const { content, isError = false } = await client.callTool({ name: "ask", arguments: args }, options);
    const [{ text }, ...attached] = content;
    return { ...(text.startsWith("{") ? JSON.parse(text) : { error: text }), isError, attached };
  };
  return { client, transport, ask };
}

export type CallOptions = Omit<RequestInit, "headers"> & { readonly headers?: Record<string, string> };

export const postMcp = (url: string, token: string, body: unknown, init: CallOptions = {}): Promise<Response> =>
  fetch(`${url}/mcp`, {
    method: "POST",
    body: typeof body === "string" ? body : JSON.stringify(body),
    ...init,
    headers: {
      authorization: `Bearer ${token}`,
      accept: "application/json, text/event-stream",
      "content-type": "application/json",
      ...init.headers,
    },
  });

export const askBody = (args: object): object => ({
  jsonrpc: "2.0",
  id: 1,
  method: "tools/call",
  params: { name: "ask", arguments: args },
});
