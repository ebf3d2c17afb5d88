/**
 * Limits log lines that clients can trigger, so that they cannot fill the disk. Writes the first lines of each minute,
 * and reports the number dropped as `leftOut` on the next line written.
 */
import type { Fields, Log } from "./log.ts";

export type LogLimiter = (write: (fields: { readonly leftOut?: number }) => void) => void;

const MINUTE_MS = 60_000;

export function createLogLimiter(perMinute: number, now: () => number): LogLimiter {
  let windowStart = Number.NEGATIVE_INFINITY;
  let written = 0;
  let leftOut = 0;
  return (write) => {
    if (now() - windowStart >= MINUTE_MS) {
      windowStart = now();
      written = 0;
    }
    if (written === perMinute) {
      leftOut += 1;
      return;
    }
    written += 1;
    const dropped = leftOut;
    leftOut = 0;
    write(dropped === 0 ? {} : { leftOut: dropped });
  };
}

/** Returns a function that logs the warning, up to ten times a minute. */
export function limitedWarning(log: Log, message: string): (fields: Fields) => void {
  const limit = createLogLimiter(10, () => performance.now());
  return (fields) => limit((dropped) => log.warn(message, { ...fields, ...dropped }));
}
