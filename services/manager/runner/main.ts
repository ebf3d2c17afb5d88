/**
 * The runner: a detached process that runs one agent program and exits with it. Its argument is the agent's directory,
 * and its settings (`RunnerInput`) arrive on standard input, which keeps API keys off the disk.
 */
import { text } from "node:stream/consumers";
import type { RunnerInput } from "./control/protocol.ts";
import { parseOwn } from "./files.ts";
import { run } from "./run.ts";

async function main(): Promise<void> {
  // Without complete input, the manager died before it could record this process.
  const input = parseOwn<RunnerInput>(await text(process.stdin));
  if (input === undefined) return;
  // The ACP SDK then yields with `setImmediate`. A channel's first message would load all of Node's `fetch`.
  if (input.command.a2a === undefined) Reflect.deleteProperty(globalThis, "MessageChannel");
  await run(process.argv[2] ?? "", input, ({ stop, fail }) => {
    for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, stop);
    process.on("uncaughtException", (error) => {
      fail(error);
      console.error(error);
    });
  });
}

void main()
  .catch((error: unknown) => console.error(error))
  .finally(() => process.exit());
