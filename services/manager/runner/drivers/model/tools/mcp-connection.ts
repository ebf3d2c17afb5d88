/** The connection to one of a persona's MCP servers. It opens when it is first needed, and again after it has broken. */
import { Client, SdkHttpError, StreamableHTTPClientTransport, type Transport } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import type { McpServer, ProgramServer } from "../../../../../../shared/agents/files/mcp-servers.ts";
import { markCommand } from "../../../descendants.ts";
import { inSharedWorkspace } from "../../../shared-workspace.ts";
import { outputRecorder } from "../../../transcript.ts";
import { Outage } from "../failures.ts";
import { streamingFetch } from "../http.ts";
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
  host.onStop(async () => void (await Promise.allSettled([...clients].map((client) => client.close()))));

  const connect = async (): Promise<Client> => {
    host.stopping.throwIfAborted();
    const client = new Client({ name: "cotal", version: "1" }, { versionNegotiation: { mode: "auto" } });
    clients.add(client);
    current = client;
    try {
      await client.connect(transportOf(host, settings), { timeout: CONNECT_MS, signal: host.stopping });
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

function transportOf(host: ToolHost, settings: McpServer): Transport {
  if (!("url" in settings)) return programTransport(host, settings);
  const requestInit = { headers: settings.headers ?? {} };
  return new StreamableHTTPClientTransport(new URL(settings.url), { fetch: streamingFetch, requestInit });
}

function programTransport({ dir, command, launch, transcript }: ToolHost, server: ProgramServer): Transport {
  const { cwd, user } = launch;
  const own = { file: server.command, args: server.args ?? [] };
  const line = user === undefined ? own : asUser(inSharedWorkspace(cwd, own, user.gid), user);
  const { file, args, env: marker } = markCommand(dir, line);
  const env = { ...command.env, ...server.env, ...marker };
  const transport = new StdioClientTransport({ command: file, args: [...args], cwd, env, stderr: "pipe" });
  const record = outputRecorder(transcript);
  transport.stderr?.on("data", (chunk: Buffer) => record(chunk.toString())).on("end", () => record("\n"));
  return transport;
}

type CommandLine = { readonly file: string; readonly args: readonly string[] };

/** The transport cannot change the user itself. Agents have their own users only on Linux. */
const asUser = (
  { file, args }: CommandLine,
  { uid, gid }: { readonly uid: number; readonly gid: number },
): CommandLine => ({
  file: "/usr/bin/setpriv",
  args: [`--reuid=${uid}`, `--regid=${gid}`, "--clear-groups", file, ...args],
});
