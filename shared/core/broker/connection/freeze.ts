/**
 * Makes a connection prove its login again before it sends anything after a freeze.
 *
 * A managed agent may have been replaced meanwhile. If its broker was frozen too, nothing could close its connection,
 * which would work again as soon as that broker has found its peers. A new login is refused if the agent was replaced.
 *
 * A program that blocks its event loop looks frozen too. Its writes are only delayed, so none of its calls fails.
 */
import type { Connection } from "./connection.ts";
import { dropSocket, guardWrites } from "./nats-adapter/protocol.ts";

const CHECK_INTERVAL_MS = 2000;
/** `COTAL_MANAGER_MOVE_AFTER_SECONDS` must be longer than this. */
export const MIN_FREEZE_MS = 8000;

/** `logIn` opens a second connection with the same credential. */
export function confirmLoginAfterFreeze({ nc, closed }: Connection, logIn: () => Promise<Connection>): void {
  // The monotonic clock does not count the time for which a machine is suspended.
  let checkedAt = Date.now();
  let unconfirmedFreezes = 0;

  const confirm = async (): Promise<void> => {
    unconfirmedFreezes += 1;
    try {
      await (await logIn()).close();
    } catch {
      // The reconnect shows whether the refusal is final.
      dropSocket(nc);
    }
    unconfirmedFreezes -= 1;
    flush();
  };
  const mayWrite = (): boolean => {
    const wasFrozen = Date.now() - checkedAt > MIN_FREEZE_MS;
    checkedAt = Date.now();
    if (wasFrozen) void confirm();
    return unconfirmedFreezes === 0;
  };

  const flush = guardWrites(nc, mayWrite);
  const timer = setInterval(mayWrite, CHECK_INTERVAL_MS).unref();
  void closed.finally(() => clearInterval(timer));
}
