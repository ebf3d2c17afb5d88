/** Paces the scan for new spaces: quick for a while after an entry appears among the key folders, and slow otherwise. */
import { watch } from "node:fs";
import { pollInterval } from "../core/async/timings.ts";
import { alignedDelay, pause } from "../core/async/wait.ts";

export type ScanPace = { readonly quickMs: number; readonly slowMs: number; readonly quickForMs: number };

/** A space's keys are written after its folder is created. The slow scan covers file systems that report no changes. */
const PACE: ScanPace = { quickMs: pollInterval(500), slowMs: pollInterval(5000), quickForMs: 30_000 };

/** Returns the wait between two scans, which stays quick if the folder cannot be watched. */
export function scanPause(folder: string | undefined, signal: AbortSignal, pace = PACE): () => Promise<unknown> {
  let quickUntil = folder === undefined ? Infinity : 0;
  let wake = new AbortController();
  const hurry = (forMs: number): void => {
    quickUntil = Math.max(quickUntil, performance.now() + forMs);
    wake.abort();
  };
  signal.addEventListener("abort", () => wake.abort(), { once: true });
  try {
    if (folder !== undefined) {
      watch(folder, { signal, persistent: false }, () => hurry(pace.quickForMs)).on("error", () => hurry(Infinity));
    }
  } catch {
    hurry(Infinity);
  }
  return async () => {
    if (signal.aborted) return;
    wake = new AbortController();
    await pause(performance.now() < quickUntil ? pace.quickMs : alignedDelay(pace.slowMs), wake.signal);
  };
}
