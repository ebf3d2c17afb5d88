/**
 * Closes the connections that a process reports as lost (`shared/core/broker/lost-connections.ts`).
 *
 * Invariants
 * 1. A connection is closed only if the broker lists it as that process's own.
 * 2. Reports are repeated, but a scan is costly. A connection that is known to be gone causes no further scan, and one
 *    that is not, for example because its broker is down, causes fewer and fewer.
 */
import { LRUCache } from "lru-cache";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import type { ConnectionRef, LossReport } from "../../../shared/core/contract/heartbeat.ts";
import type { DisconnectProcess } from "./silent-processes.ts";

const BACKOFF = { baseMs: 2000, capMs: 60_000 };
const MAX_REMEMBERED = 20_000;

/** `dueAt` is in monotonic milliseconds, and infinite once the connection is gone. */
type Progress = { readonly attempts: number; readonly dueAt: number };

/** Returns the handler of reports, which resolves with the number of connections that it closed. */
export function createLossHandler(disconnect: DisconnectProcess): (report: LossReport) => Promise<number> {
  const progress = new LRUCache<string, Progress>({ max: MAX_REMEMBERED });
  const busyProcesses = new Set<string>();

  return async ({ processId, lost }) => {
    const keyOf = ({ server, cid }: ConnectionRef): string => `${processId} ${server} ${cid}`;
    const due = lost.map(keyOf).filter((key) => (progress.get(key)?.dueAt ?? 0) <= performance.now());
    if (due.length === 0 || busyProcesses.has(processId)) return 0;
    busyProcesses.add(processId);
    try {
      const { closed, isGone } = await disconnect(processId, (connection) => due.includes(keyOf(connection)));
      for (const key of due) {
        const attempts = progress.get(key)?.attempts ?? 0;
        const dueAt = isGone ? Infinity : performance.now() + backoffDelay(BACKOFF, attempts);
        progress.set(key, { attempts: attempts + 1, dueAt });
      }
      return closed;
    } finally {
      busyProcesses.delete(processId);
    }
  };
}
