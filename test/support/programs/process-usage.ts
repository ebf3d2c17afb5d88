/** Measures process resource use, for tests of memory bounds. */
import { readFileSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Resident memory of a process in MiB; 0 if it is gone. */
export function residentMiB(pid: number): number {
  try {
    return Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1024;
  } catch {
    return 0;
  }
}

/** As when memory is short. An ordinary collection leaves the code in V8's compilation cache, which is no leak. */
export function collectGarbage(): void {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as (options: object) => void)({ type: "major", execution: "sync", flavor: "last-resort" });
}

/** Live heap of this process in MiB, after a collection. */
export function heapMiB(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

/** Collects unhandled rejections from now on. */
export function collectUnhandledRejections(): { readonly seen: readonly unknown[]; readonly stop: () => void } {
  const seen: unknown[] = [];
  const keep = (cause: unknown): void => void seen.push(cause);
  process.on("unhandledRejection", keep);
  return { seen, stop: () => void process.off("unhandledRejection", keep) };
}

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
