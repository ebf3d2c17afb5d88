/**
 * Makes an agent in a cluster sign in again after its machine was frozen.
 *
 * The agent may have been replaced meanwhile. If its broker was frozen too, nothing could close its connection, which
 * would work again as soon as that broker has found its peers. A new login is refused if the agent was replaced.
 */
import { dropSocket } from "../../../shared/core/broker/connection/nats-adapter/protocol.ts";
import { connectionOf } from "../../../shared/sdk/session/connection-of.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";

const CHECK_INTERVAL_MS = 2000;
/** A busy machine does not delay a timer for this long. */
export const MIN_FREEZE_MS = 20_000;

export function signInAgainAfterFreeze(session: Session): void {
  const nc = connectionOf(session);
  if (nc.info?.cluster === undefined) return;
  // The monotonic clock does not count the time for which a machine is suspended.
  let checkedAt = Date.now();
  const timer = setInterval(() => {
    const wasFrozen = Date.now() - checkedAt > MIN_FREEZE_MS;
    checkedAt = Date.now();
    if (wasFrozen) dropSocket(nc);
  }, CHECK_INTERVAL_MS).unref();
  void session.closed.finally(() => clearInterval(timer));
}
