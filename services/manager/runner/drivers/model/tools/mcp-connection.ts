/** The connection to one of a persona's MCP servers. It opens when it is first needed, and again after it has broken. */
import { Client, SdkHttpError } from "@modelcontextprotocol/client";
import type { McpServer } from "../../../../../../shared/agents/files/mcp-servers.ts";
import { httpTransport } from "../../../mcp-server/http-relay.ts";
import { Outage } from "../failures.ts";
import { programTransport } from "./program-transport.ts";
import type { ToolHost } from "./tool.ts";

export type McpConnection = {
  /** Throws an `Outage` if waiting may help. */
  readonly open: () => Promise<Client>;
  /** Makes the next `open` connect again. */
  readonly discard: (client: Client) => void;
};

/** `npx` may have to download the server first. */
const CONNECT_MS = 120_000;

/** Whether an HTTP server has refused a request in a way that waiting would not change. */
export const isRefusal = (error: unknown): boolean =>
  error instanceof SdkHttpError && error.status < 500 && error.status !== 408 && error.status !== 429;

export function mcpConnection(host: ToolHost, name: string, settings: McpServer): McpConnection {
  let opening: Promise<Client> | undefined;
  let current: Client | undefined;
  const clients = new Set<Client>();
  const discard = (client: Client): void => {
    if (current === client) current = opening = undefined;
    clients.delete(client);
    client.close().catch(() => undefined);
  };
  host.onStop(async () => {
    await Promise.allSettled([...clients].map((client) => client.close()));
  });

  const connect = async (): Promise<Client> => {
    host.stopping.throwIfAborted();
    // Some programs exit if they are asked for their versions before `initialize`.
    const mode = "url" in settings ? "auto" : "legacy";
    const client = new Client({ name: "cotal", version: "1" }, { versionNegotiation: { mode } });
    const transport = "url" in settings ? httpTransport(settings) : programTransport(host, settings);
    clients.add(client);
    current = client;
    try {
      await client.connect(transport, { timeout: CONNECT_MS, signal: host.stopping });
    } catch (thrown) {
      discard(client);
      throw unavailable(name, settings, thrown);
    }
    // oxlint-disable-next-line unicorn/prefer-add-event-listener
    client.onclose = () => discard(client);
    return client;
  };
  return { open: () => (opening ??= connect()), discard };
}

/** A program that cannot start would not start later either. */
export function unavailable(name: string, settings: McpServer, thrown: unknown): Error {
  const cause =
    thrown instanceof SdkHttpError
      ? `HTTP ${thrown.status}`
      : thrown instanceof Error
        ? thrown.message
        : String(thrown);
  const message = `its MCP server ${name} cannot be used: ${cause}`;
  return "url" in settings && !isRefusal(thrown) ? new Outage(message, { code: "server" }) : new Error(message);
}
