/**
 * Collects live channel subscriptions from every server for the membership feed (§8).
 *
 * Invariants
 * 1. If a server does not list its connections, the scan is marked incomplete and that server's last listing is
 *    reused, so that its members do not appear to leave. Reuse ends when the cluster no longer counts the server, or
 *    after `STALE_LISTING_MS`.
 * 2. Memory use is bounded by the number of connections.
 */
import type { Gather } from "../../../shared/core/broker/cluster/gather.ts";
import { listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import {
  type ConnectionSubscriptions,
  type SubscriptionScanDeps,
  type PrincipalsByConnection,
  listSubscriptions,
} from "./subscriptions.ts";

export type LiveView = {
  readonly subscribers: readonly ConnectionSubscriptions[];
  /** Why the scan is incomplete, or `undefined` if it is complete. */
  readonly gap: string | undefined;
};

/** Slightly longer than a cluster counts a crashed server as active (nats-server 2.14). */
export const STALE_LISTING_MS = 160_000;

type CachedListing = {
  readonly names: PrincipalsByConnection;
  subscribers: readonly ConnectionSubscriptions[];
  at: number;
};

export type LiveScanDeps = Omit<SubscriptionScanDeps, "gather"> & {
  readonly gather: Gather;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

/** Returns a function that performs one scan. Calls must not overlap. */
export function createLiveScanner(deps: LiveScanDeps): () => Promise<LiveView> {
  const { gather, now } = deps;
  const cache = new Map<string, CachedListing>();
  return async () => {
    const { servers, gap } = await listBrokerServers(gather);
    const problems: string[] = gap === undefined ? [] : [gap];
    let unnamed = 0;
    for (const server of servers) {
      const cached = cache.get(server.id) ?? { names: new Map(), subscribers: [], at: now() };
      const listing = await listSubscriptions(deps, server, cached.names);
      if (listing.kind === "missing") problems.push(listing.why);
      else {
        cached.subscribers = listing.subscribers;
        cached.at = now();
        unnamed += listing.unnamed;
      }
      cache.set(server.id, cached);
    }
    const answered = new Set(servers.map(({ id }) => id));
    for (const [id, { at }] of cache) {
      const isGone = (!answered.has(id) && gap === undefined) || now() - at > STALE_LISTING_MS;
      if (isGone) cache.delete(id);
    }
    if (unnamed > 0) problems.push(`${unnamed} connections have no principal name`);
    return {
      subscribers: [...cache.values()].flatMap(({ subscribers }) => subscribers),
      gap: problems.length === 0 ? undefined : problems.join("; "),
    };
  };
}
