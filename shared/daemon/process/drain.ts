/**
 * Runs the shutdown phases in order, within one overall deadline.
 *
 * Some time is reserved for the final phases, so that hung work cannot prevent connections from closing cleanly.
 */
import type { Log } from "./log.ts";
import { within } from "./releasers.ts";

export type Phase = {
  readonly name: string;
  /** A `work` phase must finish before the reserved time begins. An `end` phase may run to the overall deadline. */
  readonly until: "work" | "end";
  readonly run: (giveUp: AbortSignal) => unknown;
};

export type PhaseFailure = { readonly phase: string; readonly cause: unknown };

export const MAX_DRAIN_MS = 600_000;

/** The reserve is a fifth of the deadline, up to this limit. */
const MAX_RESERVE_MS = 1500;

/** The part of a drain in which work may continue. */
export const workTimeOf = (drainMs: number): number => drainMs - Math.min(MAX_RESERVE_MS, drainMs / 5);

/** Runs every phase, even after a failure. A phase that runs out of time fails with `deadline-exceeded`. */
export async function drainPhases(
  phases: readonly Phase[],
  { drainMs, now, log }: { readonly drainMs: number; readonly now: () => number; readonly log: Log },
): Promise<readonly PhaseFailure[]> {
  const startedAt = now();
  const limit = { work: workTimeOf(drainMs), end: drainMs };
  const failures: PhaseFailure[] = [];
  for (const { name, until, run } of phases) {
    try {
      await within(limit[until] - (now() - startedAt), `the drain phase "${name}"`, run);
    } catch (cause) {
      failures.push({ phase: name, cause });
      log.error("Drain phase failed", { phase: name, err: cause });
    }
  }
  return failures;
}
