import type { Connection } from "../core/broker/connection/connect.ts";
import { sendHeartbeats } from "../core/broker/connection/heartbeats.ts";
import { HEARTBEAT_MS, type Heartbeat, heartbeatSubject } from "../core/contract/heartbeat.ts";
import type { Login, SpaceScope } from "./scope.ts";

/** Opens the daemon's main connection to the store account, and sends heartbeats and loss reports on it until it closes. */
export async function connectStore(scope: SpaceScope, login: Login): Promise<Connection> {
  const { daemon, processId, space, pingMs = HEARTBEAT_MS } = scope;
  const heartbeat: Heartbeat = { service: daemon, processId, intervalMs: Math.max(pingMs, HEARTBEAT_MS) };
  const store = await scope.connect("store", login);
  sendHeartbeats(store.nc, heartbeatSubject(space), heartbeat);
  scope.lostConnections.reportOn(store.nc, heartbeatSubject(space), processId);
  return store;
}
