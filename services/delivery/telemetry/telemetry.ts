/** Registers the delivery service's metrics and creates the event handlers for each space. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { AnycastEvent } from "../anycast/anycast.ts";
import type { KickEvent } from "../connections/checker.ts";
import type { GroupEvent } from "../fanout/groups.ts";
import { anycastTelemetry } from "./anycast.ts";
import { copyTelemetry } from "../fanout/copy-telemetry.ts";
import { feedTelemetry } from "./feed.ts";
import { groupTelemetry } from "./groups.ts";
import { requestTelemetry } from "./requests.ts";
import { isRenewalOverdue } from "../../../shared/core/keys/lifetimes.ts";

export type SpaceTelemetry = ReturnType<ReturnType<typeof deliveryTelemetry>>;

export function deliveryTelemetry(context: Pick<Context<unknown>, "log" | "metrics">) {
  const { log, metrics } = context;
  const scans = metrics.counter({
    name: `${metrics.prefix}connection_looks_total`,
    help: "Scans of the space's connections, by whether they were complete.",
    labels: ["space", "result"],
  });
  const kicked = metrics.counter({
    name: `${metrics.prefix}connections_closed_total`,
    help: "Connections that the broker closed at this service's request.",
    labels: ["space"],
  });
  const silentDaemons = metrics.counter({
    name: `${metrics.prefix}silent_daemons_total`,
    help: "Processes of daemons that this service disconnected, because their heartbeats had stopped.",
    labels: ["space"],
  });
  const expiry = metrics.gauge({
    name: `${metrics.prefix}system_credential_end_seconds`,
    help: "Earliest expiry of the system-account credentials, in Unix seconds.",
    labels: ["space"],
  });
  const dropped = metrics.counter({
    name: `${metrics.prefix}liveness_dropped_total`,
    help: "Liveness probes dropped because the reply subject was not the caller's own.",
    labels: ["space"],
  });
  const [anycast, feed, groups] = [anycastTelemetry(context), feedTelemetry(context), groupTelemetry(context)];
  const requests = requestTelemetry(context);
  const copies = copyTelemetry(context);
  return (space: string) => {
    let warned = false;
    let lastGap: string | undefined;
    silentDaemons.inc({ space }, 0);
    return {
      onAnycast: (event: AnycastEvent) => anycast(space, event),
      onGroup: (event: GroupEvent) => groups(space, event),
      requests: requests(space),
      copies: copies(space),
      onFeed: feed(space),
      onProbeDropped: () => dropped.inc({ space }),
      onScan: (whyIncomplete: string | undefined) => {
        scans.inc({ space, result: whyIncomplete === undefined ? "complete" : "partial" });
        const isNew = whyIncomplete !== undefined && whyIncomplete !== lastGap;
        lastGap = whyIncomplete;
        if (isNew) log.warn("Connection scan was incomplete", { space, why: whyIncomplete });
      },
      onKicked: ({ principal, found, closed }: KickEvent) => {
        kicked.inc({ space }, closed);
        log.info("Closed a principal's connections", { space, principal, found, closed });
      },
      onSilentDaemon: (silent: string, connections: number) => {
        silentDaemons.inc({ space });
        log.warn("Disconnected a daemon that stopped sending heartbeats", { space, silent, connections });
      },
      onSilentInstance: (endpoint: string, connections: number) => {
        kicked.inc({ space }, connections);
        log.warn("Disconnected an endpoint's instance that stopped sending heartbeats", { space, endpoint });
      },
      onLostClosed: (processId: string, connections: number) => {
        kicked.inc({ space }, connections);
        log.warn("Closed connections that their process had lost", { space, processId, connections });
      },
      onSystemExpiry: (at: number) => {
        expiry.set({ space }, at);
        const isSoon = isRenewalOverdue(at - Date.now() / 1000);
        const next = "read the log of what renews it: cotal up, the renewer container or the trust pod";
        if (isSoon && !warned) log.warn("A system-account credential expires soon", { space, at, next });
        warned = isSoon;
      },
    };
  };
}
