/** Continues with the worktrees and records that earlier releases left. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readTeardownChoice, saveTeardownChoice } from "../../../shared/changes/worktrees/teardown-choice.ts";
import type { WorktreeRecords, WorktreeRecord } from "./worktrees/records.ts";
import type { Reservations } from "./worktrees/resources/reservations.ts";

/**
 * Keeps a teardown running that 0.5.0 ran by itself, or had stored for an unfinished task. Only the first start after
 * that release looks, because later records also come from commands that were marked.
 * Tested in test/upgrade/teardown.long.test.ts.
 */
export function adoptEarlierTeardown(data: string, records: WorktreeRecords, reservations: Reservations): void {
  if (readTeardownChoice(data) !== undefined) return;
  const wasAutomatic =
    reservations.all().some(({ teardown }) => teardown !== undefined) ||
    records.all().some(({ path, needsSetup }) => needsSetup === true && reservations.get(path) === undefined);
  saveTeardownChoice(data, wasAutomatic ? { automatic: true } : {});
}

/** Releases up to 0.4.0 named a run's worktree `RUN.NAME`. Tested in test/changes/worktrees/names.slow.test.ts. */
export function findEarlierWorktree(folder: string, run: string | undefined, name: string): string | undefined {
  const path = join(folder, `${run}.${name}`);
  return run !== undefined && existsSync(join(path, ".git")) ? path : undefined;
}

/** An earlier release stored what it pushed for a commit as `landing`. */
export const pushedByEarlierRelease = ({ landing, published }: WorktreeRecord, commit: string): string | undefined =>
  published === undefined && landing?.commit === commit && landing.isRebased === false ? landing.as : undefined;
