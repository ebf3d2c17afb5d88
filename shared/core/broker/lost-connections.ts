/**
 * Tells the delivery service which connections this process has lost, so that it closes them at the broker too.
 *
 * If a proxy or a NAT stops forwarding without closing, the broker keeps the connection for up to eight minutes, and
 * goes on giving it a share of the service's calls.
 *
 * Invariants
 * 1. A report names only sockets that this process has seen close. A connection that is being replaced, or is
 *    finishing its calls, is never named.
 * 2. A report has no reply, and the delivery service may be down. It is therefore repeated for as long as the broker
 *    could keep the connection.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { alignedDelay } from "../async/wait.ts";
import { type ConnectionRef, HEARTBEAT_MS, type LossReport, MAX_LOST_CONNECTIONS } from "../contract/heartbeat.ts";
import { watchDenials } from "./connection/denials.ts";

/** By then, the broker's own pings have closed the connection. */
const FORGET_MS = 600_000;

/** Shared by the connections of one daemon or instance, because another connection may have to report a loss. */
export type LostConnections = {
  /** Records each socket that the connection loses. */
  readonly track: (nc: NatsConnection) => void;
  /** Publishes the losses on the sender's heartbeat subject, until the connection closes. */
  readonly reportOn: (nc: NatsConnection, subject: string, processId: string) => void;
};

export function createLostConnections(): LostConnections {
  let losses: { readonly socket: ConnectionRef; readonly at: number }[] = [];
  const reporters = new Set<() => void>();
  let timer: NodeJS.Timeout | undefined;

  const reportAll = (): void => {
    clearTimeout(timer);
    losses = losses.filter(({ at }) => performance.now() - at < FORGET_MS).slice(-MAX_LOST_CONNECTIONS);
    if (losses.length === 0) return;
    for (const report of reporters) report();
    timer = setTimeout(reportAll, alignedDelay(HEARTBEAT_MS)).unref();
  };

  const followSockets = async (nc: NatsConnection): Promise<void> => {
    let socket = socketOf(nc);
    let hasMissedPing = false;
    const recordLoss = (): void => {
      if (socket === undefined) return;
      losses.push({ socket, at: performance.now() });
      socket = undefined;
      reportAll();
    };
    for await (const status of nc.status()) {
      if (status.type === "disconnect") {
        recordLoss();
      } else if (status.type === "reconnect") {
        hasMissedPing = false;
        socket = socketOf(nc);
        reportAll();
      } else if (status.type === "ping" && socket !== undefined) {
        hasMissedPing = status.pendingPings > 1;
      } else if (status.type === "update" && socket !== undefined) {
        // A handover replaces the socket, and `nc.info` is gone by the time of a disconnect.
        socket = socketOf(nc) ?? socket;
      }
    }
    // A connection that does not reconnect can close without a `disconnect` event.
    const error = await nc.closed();
    if (hasMissedPing || error !== undefined) recordLoss();
  };

  return {
    track: (nc) => void followSockets(nc),
    reportOn: (nc, subject, processId) => {
      /** A credential from version 0.5 or earlier lacks the permission. The next login may have it. */
      let deniedClientId: number | undefined;
      watchDenials(nc).watch("publish", subject, () => void (deniedClientId = nc.info?.client_id));
      const report = (): void => {
        const { info } = nc;
        if (info === undefined || nc.isDraining() || info.client_id === deniedClientId) return;
        // A single broker with another id has restarted, and so has none of the old connections.
        const mayExist = ({ server }: ConnectionRef): boolean =>
          info.cluster !== undefined || server === info.server_id;
        const lost = losses.map(({ socket }) => socket).filter(mayExist);
        if (lost.length > 0) nc.publish(subject, JSON.stringify({ processId, lost } satisfies LossReport));
      };
      reporters.add(report);
      void nc.closed().then(() => reporters.delete(report));
      reportAll();
    },
  };
}

const socketOf = ({ info }: NatsConnection): ConnectionRef | undefined =>
  info && { server: info.server_id, cid: info.client_id };
