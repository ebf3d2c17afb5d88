/**
 * Turns SIGINT, SIGTERM and SIGHUP into a graceful stop, and a second signal into a forced stop.
 *
 * One Ctrl-C can arrive several times, because npm and wrappers forward a signal that the terminal already sent to the
 * process group. Signals close together therefore count as one. The listeners are never removed, so a late duplicate
 * cannot kill the process during shutdown.
 */

const DUPLICATE_WINDOW_MS = 500;
const SIGNALS: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGHUP"];

export type StopSignals = {
  /** Aborted by the first signal. */
  readonly stop: AbortSignal;
  /** Aborted by a later, separate signal. */
  readonly force: AbortSignal;
};

export function stopSignals(): StopSignals {
  const stop = new AbortController();
  const force = new AbortController();
  let firstSignalAt: number | undefined;
  const onSignal = (): void => {
    const now = performance.now();
    if (firstSignalAt === undefined) {
      firstSignalAt = now;
      stop.abort();
    } else if (now - firstSignalAt >= DUPLICATE_WINDOW_MS) {
      force.abort();
    }
  };
  for (const signal of SIGNALS) process.on(signal, onSignal);
  return { stop: stop.signal, force: force.signal };
}
