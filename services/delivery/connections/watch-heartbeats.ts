/** Receives the heartbeats and loss reports of daemons and of endpoints' instances, and passes each to its check. */
import type { Msg } from "@nats-io/transport-node";
import { type ListedConnection, nameOf } from "../../../shared/core/broker/cluster/connection-pages.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { sendHeartbeats } from "../../../shared/core/broker/connection/heartbeats.ts";
import {
  HEARTBEAT_MS,
  Heartbeat,
  InstanceHeartbeat,
  LossReport,
  heartbeatSubject,
  instanceHeartbeatSubject,
  instanceOfHeartbeat,
} from "../../../shared/core/contract/heartbeat.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { instanceIdOf } from "../../../shared/identity/rows/endpoints.ts";
import { createLossHandler } from "./close-lost.ts";
import { type DisconnectProcess, type SilenceDeps, createSilenceCheck } from "./silent-processes.ts";

export type HeartbeatDeps = {
  readonly front: Connection;
  readonly store: Connection;
  /** Takes a function that returns the id of a connection's process. */
  readonly disconnectBy: (idOf: (connection: ListedConnection) => string) => DisconnectProcess;
  readonly onSilentDaemon: SilenceDeps["onDisconnected"];
  readonly onSilentInstance: SilenceDeps["onDisconnected"];
  readonly onLostClosed: (processId: string, connections: number) => void;
};

export function watchHeartbeats(scope: SpaceScope, deps: HeartbeatDeps): void {
  const { space, daemon, processId } = scope;
  const { front, store, disconnectBy, onLostClosed } = deps;
  watch(scope, store, {
    subject: heartbeatSubject(space),
    read: ({ data }) => Heartbeat.safeParse(parseJson(data)).data,
    mayReportFor: () => true,
    onLostClosed,
    disconnect: disconnectBy(daemonProcessOf),
    onDisconnected: deps.onSilentDaemon,
  });
  const ownSubject = instanceHeartbeatSubject(space, daemon, processId);
  watch(scope, front, {
    subject: instanceHeartbeatSubject(space, "*", "*"),
    read: ({ subject, data }) => {
      const sender = instanceOfHeartbeat(space, subject);
      const body = InstanceHeartbeat.safeParse(parseJson(data)).data;
      return sender && body && { ...sender, ...body };
    },
    mayReportFor: (instanceId, subject) => instanceOfHeartbeat(space, subject)?.processId === instanceId,
    onLostClosed,
    disconnect: disconnectBy(instanceOf),
    onDisconnected: deps.onSilentInstance,
  });
  // Instances send heartbeats only in a cluster.
  if (front.info.cluster !== undefined) sendHeartbeats(front.nc, ownSubject, { intervalMs: HEARTBEAT_MS });
}

type Watch = Pick<SilenceDeps, "disconnect" | "onDisconnected"> & {
  readonly subject: string;
  readonly read: (message: Msg) => Heartbeat | undefined;
  /** Whether a message on that subject may report the lost connections of that process. */
  readonly mayReportFor: (processId: string, subject: string) => boolean;
  readonly onLostClosed: HeartbeatDeps["onLostClosed"];
};

function watch({ processId, log, onStop }: SpaceScope, { nc }: Connection, { subject, read, ...deps }: Watch): void {
  const onHeartbeat = createSilenceCheck({ ...deps, ownId: processId, now: () => performance.now() });
  const closeLost = createLossHandler(deps.disconnect);
  const onLossReport = async (message: Msg): Promise<void> => {
    const report = LossReport.safeParse(parseJson(message.data)).data;
    if (report === undefined || !deps.mayReportFor(report.processId, message.subject))
      return log.debug("Ignored an invalid heartbeat");
    const closed = await closeLost(report);
    if (closed > 0) deps.onLostClosed(report.processId, closed);
  };
  const subscription = nc.subscribe(subject, {
    callback: (error, message) => {
      if (error !== null) return log.debug("Cannot receive heartbeats", { err: error });
      const heartbeat = read(message);
      if (heartbeat === undefined)
        onLossReport(message).catch((err: unknown) => log.warn("Cannot close a lost connection", { err }));
      else onHeartbeat(heartbeat).catch((err: unknown) => log.warn("Cannot disconnect a silent process", { err }));
    },
  });
  onStop(() => subscription.unsubscribe());
}

const daemonProcessOf = ({ name = "" }: ListedConnection): string => name.slice(name.lastIndexOf(" ") + 1);

const instanceOf = (connection: ListedConnection): string =>
  instanceIdOf(parseDotForm(nameOf(connection) ?? "")?.actor ?? "") ?? "";
