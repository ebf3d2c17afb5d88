/**
 * Keeps principals disconnected for a while. Only a revocation makes the broker refuse a static credential, so their
 * connections are closed repeatedly, and a client's reconnect backoff keeps it away in between.
 */
import { pause } from "../../../shared/core/async/wait.ts";
import type { Client } from "./clients.ts";

const EXCLUDE_MS = 30_000;
/** The pause between listings is this, plus a millisecond for each connection listed. */
const POLL_MS = 250;

type ExclusionDeps = {
  readonly list: () => Promise<Client[]>;
  readonly close: (clients: readonly Client[]) => Promise<void>;
  readonly signal: AbortSignal;
  readonly onFailure: (error: unknown) => void;
};

/** Returns the function that excludes a principal, or extends its exclusion. */
export function createExclusion({ list, close, signal, onFailure }: ExclusionDeps): (principal: string) => void {
  const excludedUntil = new Map<string, number>();
  let isRunning = false;
  let wake = new AbortController();
  signal.addEventListener("abort", () => wake.abort());
  const run = async (): Promise<void> => {
    isRunning = true;
    try {
      while (excludedUntil.size > 0 && !signal.aborted) {
        wake = new AbortController();
        const clients = await list();
        await close(clients.filter(({ principal }) => excludedUntil.has(principal)));
        await pause(POLL_MS + clients.length, wake.signal);
        for (const [principal, until] of excludedUntil) if (until < performance.now()) excludedUntil.delete(principal);
      }
    } finally {
      isRunning = false;
    }
  };
  return (principal) => {
    excludedUntil.set(principal, performance.now() + EXCLUDE_MS);
    wake.abort();
    if (!isRunning) run().catch(onFailure);
  };
}
