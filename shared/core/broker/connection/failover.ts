/**
 * Moves connections away from a server of a cluster that is dead, frozen or cut off from its peers.
 *
 * A server that is cut off still answers pings, but can store nothing. It does tell its clients which servers it can
 * reach (`connect_urls` in INFO), so noticing this needs no permission and no polling.
 *
 * Invariants
 * 1. A server that has failed is tried last, but never excluded. If no server has peers, a client can still connect.
 * 2. All connections of a process to the same servers share what they learn, so only the first waits for a timeout.
 */
import type { NatsConnection, Server } from "@nats-io/transport-node";
import type { ConnectOptions } from "./connection.ts";
import { dropSocket, isAwaitingPeers } from "./nats-adapter/protocol.ts";
import { isWebSocketAddress } from "./websocket-address.ts";

/** How long a server that has failed is tried last. */
const AVOID_MS = 60_000;
/** A server that has just started accepts clients a moment before it finds its peers. */
const FIRST_LEAVE_MS = 500;
/** If a connection finds no better server, it looks again after longer and longer delays. */
const MAX_LEAVE_MS = 60_000;
const LEAVE_GROWTH = 4;
const MIN_CLUSTER_SIZE = 3;
/**
 * Just after a machine is lost, logins can fail on the healthy servers too, because they go to its auth service. Trying
 * those servers again is then quicker than waiting for the lost one.
 */
const REPEATS = { attempts: 12, delayMs: 750 };

type KnownCluster = {
  /** When each address (`host:port`) last failed, in monotonic milliseconds. */
  readonly failedAt: Map<string, number>;
  /** The addresses that the latest server with peers advertised. */
  advertised: readonly string[];
  /** Over WebSocket, a server lists only the peers that have such a listener, so a short list shows no fault. */
  readonly listsAllPeers: boolean;
};

/** By the configured servers. */
const clusters = new Map<string, KnownCluster>();

export type Failover = {
  /** Selects the server of the next attempt. `null` leaves the choice to nats.js. */
  readonly chooseServer: (pool: readonly Server[]) => { readonly server: Server; readonly delay: number } | null;
  /** Whether a new connection should be closed, because its server has no peers and another has yet to be tried. */
  readonly shouldTryAnother: (nc: NatsConnection) => boolean;
  /** Watches the connection's servers until it closes. */
  readonly watch: (nc: NatsConnection) => void;
};

/** Create one for each connection. `loginCount` returns how many logins that connection has sent. */
export function createFailover(
  { servers, reconnect }: Pick<ConnectOptions, "servers" | "reconnect">,
  loginCount: () => number,
): Failover {
  const cluster: KnownCluster = clusters.get(servers.join()) ?? {
    failedAt: new Map(),
    advertised: [],
    listsAllPeers: !servers.some(isWebSocketAddress),
  };
  clusters.set(servers.join(), cluster);
  const avoid = (address: string): void => void cluster.failedAt.set(address, performance.now());
  const isAvoided = (address: string): boolean =>
    performance.now() - (cluster.failedAt.get(address) ?? -Infinity) < AVOID_MS;
  /** The address of each attempt since the connection was last up. */
  const tried: string[] = [];
  let hasConnected = false;
  let attempt: { readonly address: string; readonly loginsBefore: number } | undefined;

  const choose: Failover["chooseServer"] = (pool) => {
    const usable = pool.filter(({ listen }) => !isAvoided(listen));
    // An advertised address may be another name for the server that has just failed.
    const configured = usable.filter(({ gossiped }) => !gossiped);
    const candidates = configured.length > 0 ? configured : usable;
    const untried = candidates.find(({ listen }) => !tried.includes(listen));
    if (untried !== undefined) return { server: untried, delay: 0 };
    const mayRepeat =
      hasConnected && usable.length < pool.length && reconnect.kind === "endless" && tried.length < REPEATS.attempts;
    const [server] = candidates;
    return mayRepeat && server !== undefined ? { server, delay: REPEATS.delayMs } : null;
  };

  return {
    chooseServer: (pool) => {
      // A login is sent as soon as a server answers.
      if (attempt?.loginsBefore === loginCount()) avoid(attempt.address);
      const chosen = choose(pool);
      const address = (chosen?.server ?? pool[0])?.listen ?? "";
      tried.push(address);
      attempt = { address, loginsBefore: loginCount() };
      return chosen;
    },
    shouldTryAnother: (nc) => {
      if (servers.length === 1 || !isCutOff(nc, cluster)) return false;
      avoid(nc.getServer());
      return nc.getServers().some(({ listen }) => !isAvoided(listen) && !tried.includes(listen));
    },
    watch: (nc) => {
      // Such a connection is meant for exactly that server.
      const mustStay = reconnect.kind === "single" && servers.length === 1;
      const leave = (): void => {
        if (mustStay || nc.isDraining()) return;
        avoid(nc.getServer());
        // nats.js has forgotten the servers that it knew only from this one.
        if (servers.length === 1) nc.setServers([...new Set([...servers, ...cluster.advertised])]);
        dropSocket(nc);
      };
      const checkPeers = createPeerCheck(nc, cluster, leave);
      const onConnected = (): void => {
        tried.length = 0;
        hasConnected = true;
        if (!isCutOff(nc, cluster)) cluster.failedAt.delete(nc.getServer());
        checkPeers();
      };
      const onPing = (unanswered: number): void => {
        // One interval before nats.js gives up, because it then selects the next server at once.
        if (unanswered > 0) avoid(nc.getServer());
      };
      const followStatus = async (): Promise<void> => {
        for await (const status of nc.status()) {
          const isUp = tried.length === 0;
          if (status.type === "reconnect") onConnected();
          else if (status.type === "update" && isUp) checkPeers();
          else if (status.type === "ping" && isUp) onPing(status.pendingPings - 1);
        }
      };
      onConnected();
      void followStatus();
    },
  };
}

/** Returns the function to call when the server's INFO changes. It calls `leave` if the server stays without peers. */
function createPeerCheck(nc: NatsConnection, cluster: KnownCluster, leave: () => void): () => void {
  let timer: NodeJS.Timeout | undefined;
  let delayMs = FIRST_LEAVE_MS;
  const leaveIfStillCutOff = (): void => {
    timer = undefined;
    if (!isCutOff(nc, cluster)) return;
    delayMs = Math.min(delayMs * LEAVE_GROWTH, MAX_LEAVE_MS);
    leave();
  };
  return () => {
    if (isCutOff(nc, cluster)) {
      timer ??= setTimeout(leaveIfStillCutOff, delayMs).unref();
      return;
    }
    clearTimeout(timer);
    timer = undefined;
    delayMs = FIRST_LEAVE_MS;
    // A server loses its peers one after the other, so a shorter list must not replace a longer one.
    const addresses = nc.info?.connect_urls ?? [];
    if (addresses.length >= cluster.advertised.length) cluster.advertised = addresses;
  };
}

/**
 * A server that has lost its peers advertises only itself, with one address for each network interface. One that has
 * never had a peer advertises nothing, but so does every server of a cluster with `no_advertise`.
 */
function isCutOff(nc: NatsConnection, { advertised, listsAllPeers }: KnownCluster): boolean {
  const { info } = nc;
  if (info?.cluster === undefined || !listsAllPeers || isAwaitingPeers(nc)) return false;
  const addresses = info.connect_urls?.length ?? 0;
  if (addresses === 1) return true;
  return advertised.length > 0 && addresses * MIN_CLUSTER_SIZE <= advertised.length;
}
