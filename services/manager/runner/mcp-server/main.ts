/**
 * Runs one of a persona's MCP servers for an agent program. The arguments are the runner's socket and the server's name.
 *
 * Invariant: the server gets a tool call only after the runner has allowed it, whether or not the program has asked.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import type { Writable } from "node:stream";
import { json } from "node:stream/consumers";
import type { ProgramServer } from "../../../../shared/agents/files/mcp-servers.ts";
import { splitLines } from "../../../../shared/core/async/split-lines.ts";
import type { CallVerdict, ServerQuestion } from "./protocol.ts";

type Message = { readonly id?: unknown; readonly method?: unknown; readonly params?: { readonly requestId?: unknown } };

const [path = "", name = ""] = process.argv.slice(2);
const UNDECIDED: CallVerdict = { allow: false, refusal: "The call was not made, because Cotal could not check it." };

function askRunner(question: ServerQuestion, signal?: AbortSignal): Promise<unknown> {
  const socket = connect({ path, signal });
  socket.write(`${JSON.stringify(question)}\n`);
  return json(socket);
}

/** Other messages, such as pings, pass while a call waits. */
async function relayRequests(server: Writable): Promise<void> {
  const held = new Map<unknown, AbortController>();
  const hold = async (id: unknown, line: string): Promise<void> => {
    const withdrawal = new AbortController();
    held.set(id, withdrawal);
    const asked = askRunner({ server: name, call: line }, withdrawal.signal);
    const verdict = (await asked.catch(() => UNDECIDED)) as CallVerdict;
    held.delete(id);
    if (withdrawal.signal.aborted) return;
    if (verdict.allow) return void server.write(`${line}\n`);
    const result = { content: [{ type: "text", text: verdict.refusal }], isError: true, resultType: "complete" };
    process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", id, result })}\n`);
  };
  const relay = (message: Message | Message[], line: string): void => {
    if (Array.isArray(message)) return message.forEach((each) => relay(each, JSON.stringify(each)));
    if (message.method === "tools/call") return void hold(message.id, line);
    if (message.method === "notifications/cancelled") held.get(message.params?.requestId)?.abort();
    server.write(`${line}\n`);
  };
  try {
    for await (const line of splitLines(process.stdin))
      if (line.trim() !== "") relay(JSON.parse(line) as Message, line);
  } finally {
    for (const withdrawal of held.values()) withdrawal.abort();
    server.end();
  }
}

async function main(): Promise<number> {
  const { command, args = [], env } = (await askRunner({ server: name })) as ProgramServer;
  const child = spawn(command, args, { env: { ...process.env, ...env }, stdio: ["pipe", "pipe", "inherit"] });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  // A write fails only if the server has stopped reading, and its exit reports that.
  child.stdin.on("error", () => undefined);
  relayRequests(child.stdin).catch(() =>
    console.error(`the MCP server ${name} was sent something other than JSON-RPC`),
  );
  // Whole lines, so that a refusal never lands inside another message.
  const relayReplies = async (): Promise<void> => {
    for await (const line of splitLines(child.stdout)) process.stdout.write(`${line}\n`);
  };
  const [[code]] = await Promise.all([once(child, "exit") as Promise<[number | null]>, relayReplies()]);
  return code ?? 1;
}

void main()
  .catch((error: unknown) => {
    console.error(`cannot start the MCP server ${name}: ${error instanceof Error ? error.message : String(error)}`);
    return 1;
  })
  .then((code) => process.stdout.write("", () => process.exit(code)));
