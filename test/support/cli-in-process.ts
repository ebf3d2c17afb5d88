/** Runs short CLI commands inside the test worker, which saves starting a process for each one. */
import { vi } from "vitest";

/** Commands that start no other program and handle no signals. */
const COMMANDS: ReadonlySet<string> = new Set(
  "actor call cast channel channels describe dm endpoints goal submit history join leave limits mint pending send trace who whoami".split(
    " ",
  ),
);

let busy = false;

/** A command needs its own process if it reads standard input, or if another one is using the output streams. */
export function canRunInProcess(args: readonly string[]): boolean {
  return !busy && COMMANDS.has(args[0] ?? "") && !args.includes("-");
}

export async function runInProcess(args: readonly string[]): Promise<{ code: number; out: string; err: string }> {
  busy = true;
  const stdout = vi.spyOn(process.stdout, "write").mockImplementation(acceptWrite);
  const stderr = vi.spyOn(process.stderr, "write").mockImplementation(acceptWrite);
  const textOf = (spy: typeof stdout): string => spy.mock.calls.map(([chunk]) => String(chunk)).join("");
  try {
    const { run } = await import("../../cli/run.ts");
    const code = await run(args);
    return { code, out: textOf(stdout), err: textOf(stderr) };
  } finally {
    stdout.mockRestore();
    stderr.mockRestore();
    busy = false;
  }
}

/** Calls the write callback, as a real stream does. Commands that print messages wait for it. */
function acceptWrite(...args: unknown[]): boolean {
  const callback = args.at(-1);
  if (typeof callback === "function") process.nextTick(callback);
  return true;
}
