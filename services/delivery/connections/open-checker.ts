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
import { type KickEvent, type ConnectionChecker, createConnectionChecker, createKick } from "./checker.ts";

export type OpenCheckerOptions = {
  readonly space: string;
  /** Called after each scan, with the reason if it was incomplete. */
  readonly onScan: (whyIncomplete: string | undefined) => void;
  readonly onKicked: (event: KickEvent) => void;
};

type CheckerConnections = { readonly front: Connection; readonly system: Connection; readonly stopping: AbortSignal };

export function openConnectionChecker(
  { space, onScan, onKicked }: OpenCheckerOptions,
  { file, ownerSecret }: DeliveryKeys,
  { front, system, stopping }: CheckerConnections,
): ConnectionChecker {
  const gather = createGather(system);
  const self = (): ConnectionRef | undefined => {
    const { info } = front.nc;
    return info === undefined ? undefined : { server: info.server_id, cid: info.client_id };
  };
  // `file` is the space file in the service's key folder. These fields identify the space's three NATS accounts.
  const deps = { gather, accounts: [file.front, file.store, file.auth], self };
  return createConnectionChecker({
    scan: coalesceScans(async (wanted) => {
      const scan = await scanConnections(deps, wanted);
      onScan(scan.gap);
      return scan;
    }),
    kick: createKick(gather),
    me: daemonPrincipal(ownerSecret, space, "delivery"),
    onKicked,
    now: () => performance.now(),
    pause: (ms) => sleepUnlessStopping(ms, stopping),
  });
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
