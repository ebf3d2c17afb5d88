/**
 * Scans the connections of all of a space's accounts on every server.
 *
 * Invariants
 * 1. A scan is complete only if the server list was complete and identical before and after, every server listed all
 *    its connections, each connection has a name (its principal, as `owner.actor`), and this service's own connection
 *    was among them.
 * 2. An incomplete scan still returns what it found.
 */
import pLimit from "p-limit";
import { retry } from "../../../shared/core/async/retry.ts";
import {
  type ListedConnection,
  type PageSizes,
  followPages,
  nameOf,
  connzPageRequest,
} from "../../../shared/core/broker/cluster/connection-pages.ts";
import { type Gather, fetchConnectionsPage } from "../../../shared/core/broker/cluster/gather.ts";
import { type Server, listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import type { ConnectionRef } from "../../../shared/core/contract/heartbeat.ts";

export type { ConnectionRef };

export type ConnectionScan = {
  /** Connections of the requested principals, by `owner.actor`. */
  readonly found: ReadonlyMap<string, readonly ConnectionRef[]>;
  /** Why the scan is incomplete, or `undefined` if it is complete. */
  readonly gap: string | undefined;
  /** If the scan is incomplete, the ids of the servers that did list all their connections. */
  readonly scanned?: readonly string[];
};

export type ConnectionScanDeps = {
  readonly gather: Gather;
  /** Public keys of the accounts. The first must be the one that `self` is connected to. */
  readonly accounts: readonly string[];
  /** This service's own connection. */
  readonly self: () => ConnectionRef | undefined;
  readonly sizes?: PageSizes;
  /** What connections are requested by. The default is their principal. */
  readonly keyOf?: (connection: ListedConnection) => string | undefined;
};

/** Pages are small because each is one message and includes a JWT per connection. */
const SIZES: PageSizes = { page: 512, overlap: 64 };
const TOO_MUCH_CHURN = "too many connections changed during the scan";
const MAX_ATTEMPTS = 3;

export function scanConnections(deps: ConnectionScanDeps, wanted: ReadonlySet<string>): Promise<ConnectionScan> {
  // Of the reasons for an incomplete scan, an immediate retry is likely to fix only connection churn.
  return retry<ConnectionScan>({ until: ({ gap }) => gap !== TOO_MUCH_CHURN, attempts: MAX_ATTEMPTS }, () =>
    scanOnce(deps, wanted),
  );
}

async function scanOnce(deps: ConnectionScanDeps, wanted: ReadonlySet<string>): Promise<ConnectionScan> {
  const { gather, accounts } = deps;
  const self = deps.self();
  const before = await listBrokerServers(gather);
  const problems: (string | undefined)[] = [before.gap];
  const found = new Map<string, ConnectionRef[]>();
  const scanned = new Set(before.servers.map(({ id }) => id));
  let isSelfSeen = false;
  for (const [index, account] of accounts.entries()) {
    const listings = before.servers.map(async (server) => {
      const gap = await listConnections(deps, account, server, (name, cid) => {
        if (name !== undefined && wanted.has(name)) {
          const connections = found.get(name) ?? [];
          connections.push({ server: server.id, cid });
          found.set(name, connections);
        }
        if (index === 0 && self?.server === server.id && self.cid === cid) isSelfSeen = true;
      });
      if (gap !== undefined) scanned.delete(server.id);
      return gap;
    });
    problems.push(...(await Promise.all(listings)));
  }
  const after = await listBrokerServers(gather);
  problems.push(isSameSet(before.servers, after.servers) ? after.gap : "a server joined or left during the scan");
  if (!isSelfSeen) problems.push("the broker did not list this service's own connection");
  const gap = problems.find((problem) => problem !== undefined);
  return gap === undefined ? { found, gap } : { found, gap, scanned: [...scanned] };
}

/** Lists one account's connections on one server. Returns the reason if the listing is incomplete. */
async function listConnections(
  { gather, sizes = SIZES, keyOf = nameOf }: ConnectionScanDeps,
  account: string,
  server: Server,
  onConnection: (name: string | undefined, cid: number) => void,
): Promise<string | undefined> {
  const follow = followPages(sizes);
  let isUnnamed = false;
  for (let offset = 0; ;) {
    const request = connzPageRequest(offset, sizes.page, server.name);
    const page = await fetchConnectionsPage(gather, account, server.id, request);
    if (page === undefined) return `server ${server.name} did not list its connections`;
    const { fresh, next } = follow(page);
    for (const connection of fresh) {
      const name = keyOf(connection);
      isUnnamed ||= name === undefined;
      onConnection(name, connection.cid);
    }
    if (next.kind === "moving") return TOO_MUCH_CHURN;
    if (next.kind === "end") break;
    offset = next.offset;
  }
  return isUnnamed ? `a connection on server ${server.name} has no name, so its owner is unknown` : undefined;
}

function isSameSet(some: readonly Server[], others: readonly Server[]): boolean {
  const ids = new Set(others.map(({ id }) => id));
  return some.length === ids.size && some.every(({ id }) => ids.has(id));
}

/** Callers that arrive during a scan share the next one, so each gets a scan that started after its call. */
export function coalesceScans(
  run: (wanted: ReadonlySet<string>) => Promise<ConnectionScan>,
): (names: readonly string[]) => Promise<ConnectionScan> {
  const serially = pLimit(1);
  let queued: { readonly wanted: Set<string>; readonly result: Promise<ConnectionScan> } | undefined;
  return (names) => {
    if (queued === undefined) {
      const wanted = new Set<string>();
      const result = serially(() => {
        queued = undefined;
        return run(wanted);
      });
      queued = { wanted, result };
    }
    for (const name of names) queued.wanted.add(name);
    return queued.result.then((scan) => filterScan(scan, names));
  };
}

/** Removes the principals requested by other callers. */
function filterScan({ found, ...rest }: ConnectionScan, names: readonly string[]): ConnectionScan {
  return { found: new Map([...found].filter(([name]) => names.includes(name))), ...rest };
}
