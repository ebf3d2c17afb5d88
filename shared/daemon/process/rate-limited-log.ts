/**
 * Limits log lines that clients can trigger, so that they cannot fill the disk. Writes the first lines of each minute,
 * and reports the number dropped as `leftOut` on the next line written.
 */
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
