/**
 * The traffic monitor: finds clients that break a limit which the broker cannot enforce, reports them and closes their
 * connections.
 *
 * Invariants
 * 1. A client is disconnected only on evidence that no other client can forge. Daemons are never disconnected.
 * 2. A failure of the monitor affects nothing else, and the service starts without waiting for it.
 */
import { LRUCache } from "lru-cache";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { alignedDelay, pause, unlessAborted } from "../../../shared/core/async/wait.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { Identity } from "../../../shared/daemon/identity.ts";
import type { Disconnect } from "../../../shared/daemon/request-limits.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import type { Violation } from "../../../shared/daemon/violations.ts";
import { createKick } from "../connections/checker.ts";
import { type Client, createClientLister, findExcess } from "./clients.ts";
import { watchEndlessPulls } from "./endless-pulls.ts";
import { createExclusion } from "./exclusion.ts";
import type { PrincipalLimits, ServerWatch } from "./types.ts";
import { watchWildcardReplies } from "./wildcard-replies.ts";

const SCAN_MS = Math.max(1000, pollInterval(5000));
/** A large space is scanned less often. */
const SCAN_MS_PER_CLIENT = 5;
const CONNECT_DELAY_MS = 1000;
const KICK_CONCURRENCY = 32;

/**
 * Runs until the space stops. `system` is a connection that may list and close other connections. Returns a function
 * that keeps a principal disconnected for a while.
 */
export function startMonitor(
  scope: SpaceScope,
  identity: Identity,
  system: Connection,
  limits: PrincipalLimits,
): Disconnect {
  const signal = stopSignal(scope);
  const onFailure = (err: unknown): void => scope.log.warn("The traffic monitor failed", { err });
  const gather = createGather(system);
  // A server tells its clients when its peers change, and has a new id after a restart.
  const topology = (): string => [system.nc.info?.server_id, ...(system.nc.info?.connect_urls ?? []).toSorted()].join();
  const listAll = createClientLister(gather, identity.front.accountKey, topology);
  let listing: Promise<Client[]> | undefined;
  const list = async (): Promise<Client[]> => {
    const clients = await (listing ??= listAll().finally(() => (listing = undefined))).catch(onFailure);
    // Leave out the daemons, which have the same owner as this service (invariant 1).
    return (clients ?? []).filter(({ principal }) => !principal.startsWith(`${identity.me.principal.owner}.`));
  };
  const close = async (clients: readonly Client[]): Promise<void> => {
    if (scope.floodResponse === "disconnect") await mapConcurrent(clients, KICK_CONCURRENCY, createKick(gather));
  };
  const disconnect = createExclusion({ list, close, signal, onFailure });

  const recent = new LRUCache<string, true>({ max: 1024, ttl: 1000 });
  const onViolation = (violation: Violation): void => {
    const key = `${violation.reason} ${violation.principal}`;
    if (recent.has(key)) return;
    recent.set(key, true);
    scope.onViolation(violation);
    if (violation.principal !== undefined) disconnect(violation.principal);
  };
  const scan = async (): Promise<void> => {
    for (let before: Client[] = [], beforeAt = 0; ;) {
      await pause(
        before.length === 0 ? alignedDelay(SCAN_MS) : Math.max(SCAN_MS, before.length * SCAN_MS_PER_CLIENT),
        signal,
      );
      if (signal.aborted) return;
      const startedAt = performance.now();
      const after = await list();
      const seconds = (performance.now() - beforeAt) / 1000;
      for (const { reason, principal, toClose } of findExcess(before, after, seconds, limits)) {
        scope.onViolation({ reason, principal });
        if (reason === "connections") await close(toClose);
        else disconnect(principal);
      }
      [before, beforeAt] = [after, startedAt];
    }
  };
  if (scope.floodResponse !== "off") {
    scan().catch(onFailure);
    const watching = scope.servers.map((server) =>
      watchServer(scope, identity, server, { signal, onViolation }).catch(onFailure),
    );
    scope.onStop(() => Promise.all(watching));
  }
  return (who) => Promise.resolve(disconnect(dotForm(who)));
}

/** Each server has its own reply routes (see `wildcard-replies.ts`), so each is watched through its own connections. */
async function watchServer(
  { space, log, processId, lostConnections }: SpaceScope,
  identity: Identity,
  server: string,
  { signal, onViolation }: Pick<ServerWatch, "signal" | "onViolation">,
): Promise<void> {
  const logins = {
    front: await identity.credential("traffic-monitor", identity.front, {}),
    store: await identity.credential("traffic-monitor", identity.store, {}),
  };
  const opened: Connection[] = [];
  const connect = async (account: keyof typeof logins): Promise<Connection> => {
    const { authenticator, inboxPrefix } = logins[account];
    const name = `delivery ${space} monitor-${account} ${processId}`;
    const reconnect = { kind: "single", attempts: 1 } as const;
    const options = { servers: [server], name, authenticator, inboxPrefix, reconnect, signal, alignsPings: true };
    const connection = await openConnection(options);
    lostConnections.track(connection.nc);
    opened.push(connection);
    if (signal.aborted) await connection.close();
    return connection;
  };
  const watchUntilDisconnected = async (): Promise<void> => {
    const [front, store] = [await connect("front"), await connect("store")];
    // Both connections must reach the same server. If the address has several behind it, the loop below tries again.
    if (front.nc.info?.server_id !== store.nc.info?.server_id) return;
    const watch = { space, front, store, signal, log, onViolation };
    watchEndlessPulls(watch, identity.me.principal);
    await Promise.race([watchWildcardReplies(watch), front.closed, store.closed]);
  };
  while (!signal.aborted) {
    await pause(CONNECT_DELAY_MS, signal);
    await unlessAborted(watchUntilDisconnected(), signal).catch((err: unknown) =>
      log.debug("The traffic monitor lost a server", { err }),
    );
    await Promise.allSettled(opened.splice(0).map((connection) => connection.close()));
  }
}
