/** Tells a real deadline from a placeholder. The web console uses it too, so it imports nothing. */

/** The broker counts nanoseconds in 64 bits, which overflow in 2262. */
export const LATEST_DEADLINE = Date.UTC(2200, 0);

/** A checkpoint without a timeout is stored with `LATEST_DEADLINE`. */
export const hasDeadline = (deadline: number | undefined): deadline is number =>
  deadline !== undefined && deadline < LATEST_DEADLINE;

type Expiring = {
  readonly deadline: number;
  readonly call?: { readonly requestExpiresAt?: number | undefined } | undefined;
};

/**
 * The time by which a person must answer an approval, because the end of its request withdraws it. If the request's deadline has
 * passed and the approval is still open, the request has got a later one.
 */
export function answerBy({ deadline, call }: Expiring, now: number): number {
  const ofRequest = call?.requestExpiresAt ?? deadline;
  return ofRequest > now ? Math.min(deadline, ofRequest) : deadline;
}
