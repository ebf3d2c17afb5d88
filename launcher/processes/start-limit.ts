/**
 * Decides when to give up on a process that is starting.
 *
 * Time counts against it only while no starting process is running or waiting for a CPU or the disk. They are
 * considered together because they wait for each other. A process that spins is stopped by `MAX_START_MS`.
 */
import { pause } from "../../shared/core/async/wait.ts";
import { isWorking } from "../../shared/daemon/process/process-identity.ts";

export const MAX_START_MS = 300_000;
/** Checks in the time that a process may be idle. */
const CHECKS = 10;
/** Checks that find work between two reports. */
const REPORT_EVERY = 3;

export type StartLimit = {
  readonly pid: number;
  /** How long the process may make no progress. */
  readonly idleMs: number;
  readonly maxMs?: number | undefined;
  /** The limit begins when this resolves. */
  readonly released?: Promise<unknown> | undefined;
  /** Called now and then during a slow start that is making progress. */
  readonly onSlow?: ((why: string) => void) | undefined;
};

const starting = new Set<number>();

/** Resolves with the seconds waited when it is time to give up, or with `undefined` once `settled` settles. */
export async function watchStart(settled: Promise<unknown>, limit: StartLimit): Promise<number | undefined> {
  const { pid, idleMs, maxMs = MAX_START_MS, released, onSlow } = limit;
  const done = new AbortController();
  const finished = Promise.allSettled([settled]).then(() => done.abort());
  starting.add(pid);
  try {
    await Promise.race([released, finished]);
    const startedAt = performance.now();
    for (let idle = 0, working = 0; ;) {
      await pause(idleMs / CHECKS, done.signal);
      const isBusy = !done.signal.aborted && (await isWorking([...starting]));
      if (done.signal.aborted) return undefined;
      const elapsedMs = performance.now() - startedAt;
      const seconds = Math.round(elapsedMs / 1000);
      if (elapsedMs >= maxMs || (!isBusy && ++idle === CHECKS)) return seconds;
      if (isBusy && ++working % REPORT_EVERY === 0) onSlow?.(`start-up is still making progress after ${seconds} s`);
    }
  } finally {
    starting.delete(pid);
  }
}
