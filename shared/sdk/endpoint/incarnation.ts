/**
 * One serving connection of an endpoint instance.
 *
 * If the connection closes, `host.ts` opens another, so one epoch can have many. `Incarnation` here is one of them.
 *
 * Invariants
 * 1. The connection only serves requests and reports status. Its credential cannot make calls or read data.
 * 2. `end` accepts no new requests and waits for running ones to reply before it closes.
 * 3. With `confirm`, the connection never reconnects, and does nothing until `confirm` has resolved. A takeover that
 *    starts later finds and closes it, and one that started earlier fails `confirm`.
 */
import { retry } from "../../core/async/retry.ts";
import { type CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { BACKOFF, STARTUP_WAIT_MS } from "./host-defaults.ts";
import { type ConnectOptions, type Connection, openConnection } from "../../core/broker/connection/connect.ts";
import { type StatusReport, statusSubject } from "../../endpoints/contract/wire/status-rail.ts";
import { type ServeOptions, serveEndpoint } from "../../endpoints/server/serve.ts";
import { sendHeartbeats } from "../../core/broker/connection/heartbeats.ts";
import type { LostConnections } from "../../core/broker/lost-connections.ts";
import { HEARTBEAT_MS, instanceHeartbeatSubject } from "../../core/contract/heartbeat.ts";
import { endpointToken } from "../../endpoints/contract/wire/names.ts";

export type IncarnationOptions = {
  readonly connectOptions: Pick<
    ConnectOptions,
    "servers" | "tls" | "authenticator" | "inboxPrefix" | "name" | "onStatus"
  >;
  readonly serve: Omit<ServeOptions, "nc" | "connectionFor">;
  readonly lost: LostConnections;
  /** Rejects if the instance has been taken over. For a credential that the broker would still accept in that case. */
  readonly confirm?: (() => Promise<unknown>) | undefined;
};

export type Incarnation = {
  readonly connection: Connection;
  /** Publishes the instance's status without waiting, because no request depends on it. */
  readonly report: (report: StatusReport) => void;
  readonly end: (finalStatus?: StatusReport) => Promise<void>;
};

export async function openIncarnation({
  connectOptions,
  serve,
  lost,
  confirm,
}: IncarnationOptions): Promise<Incarnation> {
  const policy = confirm ? ({ kind: "single", attempts: Infinity } as const) : ({ kind: "endless" } as const);
  const connection = await openConnection({ ...connectOptions, reconnect: { ...policy, capMs: 5000 } });
  lost.track(connection.nc);
  try {
    await confirm?.();
    const isCluster = connection.info.cluster !== undefined;
    const served = await serveEndpoint({ ...serve, nc: connection.nc, resendsReplies: isCluster });
    const { space, endpoint, instanceId, epoch } = serve;
    const heartbeats = instanceHeartbeatSubject(space, endpointToken(endpoint), instanceId);
    if (isCluster) sendHeartbeats(connection.nc, heartbeats, { intervalMs: HEARTBEAT_MS });
    lost.reportOn(connection.nc, heartbeats, instanceId);
    const subject = statusSubject(space, { endpoint, instanceId, epoch });
    const report = (status: StatusReport): void => {
      const body: StatusReport = { ...status, ...(confirm && { confirmsEpoch: true }) };
      if (!connection.nc.isClosed()) connection.nc.publish(subject, JSON.stringify(body));
    };
    return {
      connection,
      report,
      end: async (finalStatus) => {
        await served.stop();
        if (finalStatus !== undefined) report(finalStatus);
        await connection.drain();
      },
    };
  } catch (thrown) {
    await connection.close();
    throw thrown;
  }
}

/** With sign-in, the broker also rejects a valid login if the auth service does not answer it in time. */
export function retryRejectedLogin(
  open: (retries: number) => Promise<Incarnation>,
  onFault: (error: CotalError) => void,
  signal: AbortSignal | undefined,
): Promise<Incarnation> {
  const retryIf = (error: CotalError): boolean => {
    if (error.code !== ErrorCode.Unauthenticated) return false;
    onFault(error);
    return true;
  };
  return retry({ retryIf, delay: BACKOFF, timeoutMs: STARTUP_WAIT_MS, signal }, open);
}
