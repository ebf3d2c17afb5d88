/** Runs one of a persona's MCP servers for an agent program. The arguments are the runner's socket and the server's name. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { json } from "node:stream/consumers";
import type { McpServer } from "../../../../shared/agents/files/mcp-servers.ts";

const [socket = "", name = ""] = process.argv.slice(2);

async function main(): Promise<void> {
  const server = ((await json(connect(socket))) as Record<string, McpServer>)[name];
  if (server === undefined) throw new Error("the persona has no such server");
  const child = spawn(server.command, server.args ?? [], { env: { ...process.env, ...server.env }, stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  const [code] = (await once(child, "exit")) as [number | null];
  process.exitCode = code ?? 1;
}

main().catch((error: unknown) => {
  console.error(`cannot start the MCP server ${name}: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
});
