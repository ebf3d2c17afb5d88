/**
 * Stands for one of a persona's MCP servers at an agent program. The arguments are the runner's socket, the server's name and
 * the conversation, if the program starts a server for each.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Socket, connect } from "node:net";
import { json } from "node:stream/consumers";
import { splitLines } from "../../../../shared/core/async/split-lines.ts";
import { holdCalls } from "./hold-calls.ts";
import type { CallVerdict, ServerProgram, ServerQuestion } from "./protocol.ts";

const [path = "", name = "", thread] = process.argv.slice(2);

function askRunner(question: Omit<ServerQuestion, "server">, signal?: AbortSignal): Socket {
  const socket = connect({ path, signal });
  socket.write(`${JSON.stringify({ server: name, thread, ...question })}\n`);
  return socket;
}

async function runProgram(command: string, { args = [], env }: ServerProgram): Promise<number> {
  const child = spawn(command, args, { env: { ...process.env, ...env }, stdio: ["pipe", "pipe", "inherit"] });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  // A write fails only if the server has stopped reading, and its exit reports that.
  child.stdin.on("error", () => undefined);
  // Whole lines, so that a refusal never lands inside another message.
  const toProgram = (line: string): void => void process.stdout.write(`${line}\n`);
  void holdCalls(splitLines(process.stdin), {
    decide: (call, withdrawal) => json(askRunner({ call }, withdrawal)) as Promise<CallVerdict>,
    toServer: (line) => void child.stdin.write(`${line}\n`),
    toProgram,
  })
    .catch(() => console.error(`the MCP server ${name} was sent something other than JSON-RPC`))
    .finally(() => child.stdin.end());
  const relayReplies = async (): Promise<void> => {
    for await (const line of splitLines(child.stdout)) toProgram(line);
  };
  const [[code]] = await Promise.all([once(child, "exit") as Promise<[number | null]>, relayReplies()]);
  return code ?? 1;
}

async function main(): Promise<number> {
  const program = (await json(askRunner({}))) as ServerProgram;
  if (program.command !== undefined) return runProgram(program.command, program);
  const socket = askRunner({ isRelay: true });
  process.stdin.pipe(socket).pipe(process.stdout, { end: false });
  await once(socket, "close");
  return 0;
}

void main()
  .catch((error: unknown) => {
    console.error(`cannot start the MCP server ${name}: ${error instanceof Error ? error.message : String(error)}`);
    return 1;
  })
  .then((code) => process.stdout.write("", () => process.exit(code)));
