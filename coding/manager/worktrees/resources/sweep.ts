/**
 * Starts the teardowns that no step or agent will start: retries, those that a crash left, and those of workflow runs
 * that ended while they had no agent in the worktree.
 */
import { isTransient } from "../../../../services/manager/errors.ts";
import type { WorktreeRecord } from "../records.ts";
import type { Worktrees } from "../worktrees.ts";
import type { Reservation } from "./reservations.ts";
import { isSetUp } from "./set-up.ts";

type HasRunEnded = (run: string) => Promise<boolean>;

/** Returns a task to repeat. Create it when the manager starts. */
export function teardownSweep(worktrees: Worktrees, hasRunEnded: HasRunEnded): () => Promise<void> {
  const { reservations, teardowns, copies } = worktrees.tools;
  const inherited = new Set(reservations.all().map(({ path }) => path));
  const isInUse = (path: string): boolean => worktrees.isInUse(path) || [...copies].some((copy) => copy.path === path);

  const isAbandoned = async (path: string, record: WorktreeRecord | undefined): Promise<boolean> => {
    if (record === undefined || !isSetUp(record) || teardowns.hasFailed(path)) return true;
    // Nothing says when the user of such a worktree has finished, and it may have done so during the restart.
    if (record.run === undefined) return inherited.has(path);
    return (await Promise.all([record.run, ...record.forks].map(hasRunEnded))).every(Boolean);
  };
  const sweep = async ({ path }: Reservation): Promise<void> => {
    if (isInUse(path) || !teardowns.isDue(path) || !(await isAbandoned(path, worktrees.records.get(path)))) return;
    await worktrees.exclusively(path, async () => isInUse(path) || teardowns.runBriefly(path));
  };
  return async () => {
    const results = await Promise.allSettled(reservations.all().map(sweep));
    inherited.clear();
    await worktrees.releasePostponed();
    // An outage of the broker is reported elsewhere.
    for (const result of results) if (result.status === "rejected" && !isTransient(result.reason)) throw result.reason;
  };
}
