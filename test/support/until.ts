/** Polls for a condition instead of sleeping. */

/** Only stops a wait that would never end. A busy machine can take most of a minute to start a space. */
export const WAIT_LIMIT_MS = 60_000;

/** Pauses for a tenth of the time waited so far, so that a long wait does not take the processor from what it waits for. */
const pauseSince = (start: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, Math.min(Math.max(20, (performance.now() - start) / 10), 250)));

/**
 * Resolves once the condition holds, or fails with its description after a generous timeout. The check may return a
 * string instead of false to add the observed state to the failure.
 */
export async function until(
  what: string,
  look: () => boolean | string | Promise<boolean | string>,
  ms = WAIT_LIMIT_MS,
): Promise<void> {
  const start = performance.now();
  for (;;) {
    const seen = await look();
    if (seen === true) return;
    if (performance.now() > start + ms) {
      throw new Error(`still not so after ${ms} ms: ${what}${seen === false ? "" : `; seen last: ${seen}`}`);
    }
    await pauseSince(start);
  }
}
