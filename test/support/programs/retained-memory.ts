/**
 * Measures a process's memory after garbage collection through Node's inspector, so the product needs no test hook.
 *
 * `HeapProfiler.collectGarbage` performs a low-memory collection and releases empty pages. Plain `gc()` keeps them and
 * the enlarged young generation, so it reflects peak load rather than leaks.
 */
import { daemonMemory } from "../../../launcher/processes/daemon-memory.ts";
import { residentMiB } from "./process-usage.ts";

const { env, flags } = daemonMemory("auth");

/** Environment of an auth service as the launcher starts it. */
export const LAUNCHER_ENV: Readonly<Record<string, string>> = { ...env, NODE_OPTIONS: flags.join(" ") };

/** The same environment with the inspector enabled. */
export const INSPECTED: Readonly<Record<string, string>> = {
  ...LAUNCHER_ENV,
  NODE_OPTIONS: `${flags.join(" ")} --inspect=127.0.0.1:0`,
};

export type MemoryWatcher = {
  /** Resident memory in MiB after a collection. */
  readonly collectedMiB: () => Promise<number>;
  /** Used heap and buffers in MiB. Leaks show here first. */
  readonly heldMiB: () => Promise<number>;
};

/** Finds a new process's inspector address in its log. */
export function watchMemory({ pid, log }: { readonly pid: () => number; readonly log: () => string }): MemoryWatcher {
  const address = /ws:\/\/127\.0\.0\.1:\d+\/[0-9a-f-]+/.exec(log())?.[0];
  if (address === undefined) throw new Error("the process was started without an inspector");
  return {
    collectedMiB: async () => {
      await inspect(address, COLLECT);
      return residentMiB(pid());
    },
    heldMiB: async () => {
      const [, , usage] = await inspect(address, [...COLLECT, "Runtime.getHeapUsage"]);
      const { usedSize, backingStorageSize } = usage as { usedSize: number; backingStorageSize: number };
      return (usedSize + backingStorageSize) / 2 ** 20;
    },
  };
}

/** Collects twice, to include what finalisers release in the first pass. */
const COLLECT = ["HeapProfiler.collectGarbage", "HeapProfiler.collectGarbage"] as const;

/** Returns the result of each inspector command. */
async function inspect(address: string, methods: readonly string[]): Promise<unknown[]> {
  const socket = new WebSocket(address);
  const next = <T extends Event>(event: string): Promise<T> =>
    new Promise((resolve, reject) => {
      socket.addEventListener(event, (told) => resolve(told as T), { once: true });
      socket.addEventListener("error", () => reject(new Error("the inspector went away")), { once: true });
    });
  await next("open");
  const answers: unknown[] = [];
  for (const [id, method] of methods.entries()) {
    const answer = next<MessageEvent>("message");
    socket.send(JSON.stringify({ id, method }));
    answers.push((JSON.parse(String((await answer).data)) as { result: unknown }).result);
  }
  const closed = next("close");
  socket.close();
  await closed;
  return answers;
}
