/** Tells a real deadline from a placeholder. The web console uses it too, so it imports nothing. */

/** The broker counts nanoseconds in 64 bits, which overflow in 2262. */
export const LATEST_DEADLINE = Date.UTC(2200, 0);

/** A checkpoint without a timeout is stored with `LATEST_DEADLINE`. */
export const hasDeadline = (deadline: number | undefined): deadline is number =>
  deadline !== undefined && deadline < LATEST_DEADLINE;
