/**
 * Closes evicted principals' connections on a server that did not answer at the time, as soon as it answers again.
 * A server that was frozen or cut off still has them, with their old permissions.
 *
 * This only shortens their life, and so is kept in memory. A retirement stays unfinished in the ledger until a complete
 * scan confirms it, and every such connection ends when its JWT expires.
 */
import { repeat } from "../../../shared/core/async/retry.ts";
import type { Servers } from "../../../shared/core/broker/cluster/servers.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import type { ConnectionRef, ConnectionScan } from "./scan.ts";

const POLL_MS = 500;

export type LateEvictionDeps = {
  readonly listServers: () => Promise<Servers>;
  readonly scan: (names: readonly string[]) => Promise<ConnectionScan>;
  readonly close: (principal: string, connections: readonly ConnectionRef[]) => Promise<void>;
  readonly onError: (error: unknown) => void;
  readonly signal: AbortSignal;
};

/** `scanned` has the ids of the servers on which the principal's connections have been closed. */
type Pending = { readonly scanned: Set<string>; readonly expiresAt: number };

/** Returns the function to call after an eviction whose last scan was incomplete. */
export function createLateEvictions(deps: LateEvictionDeps): (names: readonly string[], scan: ConnectionScan) => void {
  const pending = new Map<string, Pending>();
  let isPolling = false;

  const closeOnReturnedServers = async (): Promise<void> => {
    const { servers, gap } = await deps.listServers();
    const due: [string, Pending][] = [];
    for (const [name, eviction] of pending) {
      if (eviction.expiresAt < Date.now()) pending.delete(name);
      else if (servers.some(({ id }) => !eviction.scanned.has(id))) due.push([name, eviction]);
      else if (gap === undefined) pending.delete(name);
    }
    if (due.length === 0) return;
    // A complete scan does not name its servers.
    const { found, scanned = servers.map(({ id }) => id) } = await deps.scan(due.map(([name]) => name));
    for (const [name, eviction] of due) {
      // A connection elsewhere is newer than the eviction, and has the current permissions.
      const missed = (found.get(name) ?? []).filter(({ server }) => !eviction.scanned.has(server));
      if (missed.length > 0) await deps.close(name, missed);
      for (const server of scanned) eviction.scanned.add(server);
    }
  };

  return (names, { scanned }) => {
    const expiresAt = Date.now() + MAX_BEARER_SECONDS * 1000;
    for (const name of names) pending.set(name, { scanned: new Set(scanned), expiresAt });
    if (isPolling) return;
    isPolling = true;
    void repeat({ delay: POLL_MS, signal: deps.signal, onError: deps.onError }, async () => {
      await closeOnReturnedServers();
      isPolling = pending.size > 0;
      return isPolling || "done";
    });
  };
}
