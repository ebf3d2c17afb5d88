/** Runs commands as an operator would: in a shell whose default namespace is not the release's. */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";

const COMMAND_MS = 960_000;
const PATIENCE_MS = 180_000;
const POLL_MS = 2000;

const bash = execa({ stdin: "ignore", timeout: COMMAND_MS });

/** Returns standard output, or throws an error that includes all output. */
export async function shell(script: string): Promise<string> {
  return (await bash("bash", ["-euo", "pipefail", "-c", script])).stdout;
}

/** Starts one command, and returns the first match in its output. The command runs until the result is disposed. */
export async function background(command: string, pattern: RegExp): Promise<Disposable & { readonly match: string }> {
  const child = bash("bash", ["-c", `exec ${command}`], { reject: false });
  for await (const line of createInterface(child.stdout)) {
    const match = pattern.exec(line)?.[0];
    if (match !== undefined) return { match, [Symbol.dispose]: () => void child.kill() };
  }
  throw new Error(`${command} exited early: ${(await child).stderr}`);
}

/** Repeats a check until it no longer throws. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  const deadline = performance.now() + PATIENCE_MS;
  for (; ; await sleep(POLL_MS)) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}
