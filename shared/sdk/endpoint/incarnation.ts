/**
 * One serving connection of an endpoint instance.
 *
 * The instance's credential expires within minutes and a connection cannot change its credential, so `host.ts` opens a
 * new connection at each renewal. `Incarnation` here is one such connection, so one epoch has many.
 *
 * Invariants
 * 1. The connection only serves requests and reports status. Its credential cannot make calls or read data.
 * 2. `end` accepts no new requests and waits for running ones to reply before it closes.
 */
import { type ConnectOptions, type Connection, openConnection } from "../../core/broker/connection/connect.ts";
import { type StatusReport, statusSubject } from "../../endpoints/contract/wire/status-rail.ts";
import { type ServeOptions, serveEndpoint } from "../../endpoints/server/serve.ts";

export type IncarnationOptions = {
  readonly connectOptions: Pick<ConnectOptions, "servers" | "tls" | "authenticator" | "inboxPrefix" | "name">;
  readonly serve: Omit<ServeOptions, "nc" | "connectionFor">;
};

export type Incarnation = {
  readonly connection: Connection;
  /** Publishes the instance's status without waiting, because no request depends on it. */
  readonly report: (report: StatusReport) => void;
  readonly end: (finalStatus?: StatusReport) => Promise<void>;
};

export async function openIncarnation({ connectOptions, serve }: IncarnationOptions): Promise<Incarnation> {
  const connection = await openConnection({ ...connectOptions, reconnect: { kind: "endless", capMs: 5000 } });
  try {
    const served = await serveEndpoint({ ...serve, nc: connection.nc });
    const { space, endpoint, instanceId, epoch } = serve;
    const subject = statusSubject(space, { endpoint, instanceId, epoch });
    const report = (status: StatusReport): void => {
      if (!connection.nc.isClosed()) connection.nc.publish(subject, JSON.stringify(status));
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
