/**
 * Cooperative CPU budgets. Code reports its work in units, and the meter reads the clock at intervals.
 *
 * The clock measures CPU time instead of wall time, so a busy machine does not cause rejections. Contracts do no I/O,
 * so the clock is always injected.
 *
 * Invariant: the work between two clock reads is bounded, so a budget overruns by at most one interval.
 */

/** Milliseconds of processor time that this thread has used. */
export type CpuClock = () => number;

const { threadCpuUsage } = process as { threadCpuUsage?: () => NodeJS.CpuUsage };

export const threadCpuMs: CpuClock = threadCpuUsage === undefined ? estimatedCpuClock() : () => toMs(threadCpuUsage());

/**
 * Estimates this thread's CPU time where Node cannot measure it (before 22.19). Between two readings, the thread used
 * no more than the whole process did, and no more than the time that passed.
 */
function estimatedCpuClock(): CpuClock {
  let total = 0;
  let previous = { cpu: 0, elapsed: 0 };
  return () => {
    const current = { cpu: toMs(process.cpuUsage()), elapsed: performance.now() };
    total += Math.min(current.cpu - previous.cpu, current.elapsed - previous.elapsed);
    previous = current;
    return total;
  };
}

function toMs({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1000;
}

/** Aborts metered work. The code that started the budget catches it. */
export class OverBudget extends Error {
  override readonly name = "OverBudget";
}

export type Meter = {
  /** Starts a budget, measured from the first clock read. */
  begin(budgetMs: number): void;
  /** Throws `OverBudget` once the budget is used up. */
  spend(units: number): void;
};

/** `interval` is the number of work units between clock reads. */
export function createMeter(cpuMs: CpuClock, interval: number): Meter {
  let remaining = interval;
  let budget = 0;
  let deadline: number | undefined;
  return {
    begin(budgetMs) {
      remaining = interval;
      budget = budgetMs;
      deadline = undefined;
    },
    spend(units) {
      remaining -= units;
      if (remaining > 0) return;
      remaining = interval;
      const now = cpuMs();
      deadline ??= now + budget;
      if (now > deadline) throw new OverBudget();
    },
  };
}
