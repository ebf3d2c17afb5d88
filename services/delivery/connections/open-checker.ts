/**
 * Sets up a space's connection checker (`checker.ts`) on the delivery service's broker connections.
 *
 * A scan counts as complete only if it lists the service's own connection to the front account.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { daemonPrincipal } from "../../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { DeliveryKeys } from "../keys.ts";
import { type ConnectionRef, scanConnections, coalesceScans } from "./scan.ts";
import {
  KICK_CONCURRENCY,
  type KickEvent,
  type ConnectionChecker,
  createConnectionChecker,
  createKick,
} from "./checker.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import { createLateEvictions } from "./late-evictions.ts";
import type { HeartbeatDeps } from "./watch-heartbeats.ts";

export type OpenCheckerOptions = {
  readonly space: string;
  /** Called after each scan, with the reason if it was incomplete. */
  readonly onScan: (whyIncomplete: string | undefined) => void;
  readonly onKicked: (event: KickEvent) => void;
  readonly onError: (error: unknown) => void;
};

type CheckerConnections = { readonly front: Connection; readonly system: Connection; readonly stopping: AbortSignal };

export function openConnectionChecker(
  { space, onScan, onKicked, onError }: OpenCheckerOptions,
  { file, ownerSecret }: DeliveryKeys,
  { front, system, stopping }: CheckerConnections,
): ConnectionChecker & Pick<HeartbeatDeps, "disconnectBy"> {
  const gather = createGather(system);
  const self = (): ConnectionRef | undefined => {
    const { info } = front.nc;
    return info === undefined ? undefined : { server: info.server_id, cid: info.client_id };
  };
  // `file` is the space file in the service's key folder. These fields identify the space's three NATS accounts.
  const deps = { gather, accounts: [file.front, file.store, file.auth], self };
  const scan = coalesceScans(async (wanted) => {
    const result = await scanConnections(deps, wanted);
    onScan(result.gap);
    return result;
  });
  const kick = createKick(gather);
  const closeAll = async (connections: readonly ConnectionRef[]): Promise<number> =>
    (await mapConcurrent(connections, KICK_CONCURRENCY, kick)).filter(Boolean).length;
  const checker = createConnectionChecker({
    scan,
    kick,
    me: daemonPrincipal(ownerSecret, space, "delivery"),
    onKicked,
    onUnconfirmed: createLateEvictions({
      listServers: () => listBrokerServers(gather),
      scan,
      close: async (principal, found) => onKicked({ principal, found: found.length, closed: await closeAll(found) }),
      onError,
      signal: stopping,
    }),
    now: () => performance.now(),
    pause: (ms) => sleepUnlessStopping(ms, stopping),
  });
  return {
    ...checker,
    disconnectBy: (keyOf) => {
      const scanProcesses = coalesceScans((wanted) => scanConnections({ ...deps, keyOf }, wanted));
      return async (processId, only = () => true) => {
        const { found, gap } = await scanProcesses([processId]);
        const targets = (found.get(processId) ?? []).filter(only);
        return { closed: await closeAll(targets), isGone: targets.length === 0 && gap === undefined };
      };
    },
  };
}

async function sleepUnlessStopping(ms: number, signal: AbortSignal): Promise<void> {
  try {
    await sleep(ms, undefined, { signal });
  } catch {
    throw new CotalError(ErrorCode.Unavailable, "the delivery service is shutting down", {
      outcome: Outcome.Unknown,
      next: "try again; another delivery process, or this one after a restart, will respond",
    });
  }
}
