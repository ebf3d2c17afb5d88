/**
 * Hands a connection over to its renewed credential before the broker closes it for the expiry of the old one.
 *
 * Invariant: nothing here extends a credential. If none is renewed, or the broker rejects the new one, the connection
 * still ends when its credential expires.
 */
import { fromNats } from "../errors.ts";
import { type TrackedAuthenticator, trackAuthenticator } from "./authenticator.ts";
import type { ConnectOptions, Connection } from "./connection.ts";
import { DEFAULT_CONNECT_TIMEOUT_MS } from "./login-errors.ts";
import { handOver } from "./nats-adapter/handover.ts";

/** Checks become more frequent as the expiry nears. The maximum covers a clock that is behind the broker's. */
const CHECK = { perRemainingTime: 8, minMs: 500, maxMs: 30_000 };
const MIN_REFRESH_INTERVAL_MS = 5000;

/** Runs until the connection closes. `auth` is the authenticator with which it connects and reconnects. */
export function handOverBeforeExpiry(
  connection: Pick<Connection, "nc" | "isUp" | "closed">,
  options: ConnectOptions,
  auth: TrackedAuthenticator,
): Pick<Connection, "refreshLogin"> {
  if (auth.presentedExpiry() === undefined) return { refreshLogin: async () => false };
  const { timeoutMs = DEFAULT_CONNECT_TIMEOUT_MS, replyWithinMs } = options;
  const closing = new AbortController();
  // Handovers have their own, because `monitor.ts` counts the logins of reconnects.
  const handoverAuth = trackAuthenticator(options.authenticator, options.name);
  let lastHandover: { readonly logins: number; readonly expiry: number | undefined } | undefined;
  let latestRenewal = Promise.resolve(false);
  let refreshedAt = -Infinity;
  let timer: NodeJS.Timeout | undefined;

  const expiryMs = (): number => {
    const hasReconnected = lastHandover?.logins !== auth.count();
    return ((hasReconnected ? auth.presentedExpiry() : lastHandover?.expiry) ?? Infinity) * 1000;
  };
  const checkIntervalMs = (): number => {
    const share = (expiryMs() - Date.now()) / CHECK.perRemainingTime;
    return Math.round(Math.min(CHECK.maxMs, Math.max(CHECK.minMs, share)));
  };
  /** Some credentials are renewed many times per lifetime, and a login for each would be wasted. */
  const isDue = (): boolean => {
    const gainedMs = (auth.currentExpiry() ?? 0) * 1000 - expiryMs();
    return gainedMs > Math.max(0, (expiryMs() - Date.now()) / 2);
  };
  const moveToNewLogin = async (): Promise<boolean> => {
    if (!connection.isUp() || connection.nc.isDraining() || auth.currentExpiry() === undefined) return false;
    const logins = auth.count();
    const authenticator = handoverAuth.authenticate;
    try {
      const hasMoved = await handOver(connection.nc, {
        authenticator,
        timeoutMs,
        replyWithinMs,
        closed: closing.signal,
      });
      if (!hasMoved) return false;
      lastHandover = { logins, expiry: handoverAuth.presentedExpiry() };
      options.onStatus?.({ type: "renewed" });
      return true;
    } catch (thrown) {
      if (connection.nc.isClosed() || !connection.isUp()) return false;
      const error = fromNats(thrown, "login with the renewed credential");
      options.onStatus?.({ type: "unrenewed", error, waitMs: checkIntervalMs() });
      return false;
    }
  };
  /** Only one handover may run at a time. */
  const renew = (): Promise<boolean> => (latestRenewal = latestRenewal.then(moveToNewLogin, moveToNewLogin));
  const refreshLogin = (): Promise<boolean> => {
    if (performance.now() - refreshedAt < MIN_REFRESH_INTERVAL_MS) return latestRenewal;
    refreshedAt = performance.now();
    return renew();
  };
  const check = async (): Promise<void> => {
    if (isDue()) await renew();
    if (!closing.signal.aborted) schedule();
  };
  const schedule = (): void => {
    timer = setTimeout(() => void check(), checkIntervalMs()).unref();
  };
  schedule();
  void connection.closed.finally(() => {
    clearTimeout(timer);
    closing.abort();
  });
  return { refreshLogin };
}
