/** Measures the disk space of worktrees. That can take longer than a request may, so results are kept for the next one. */
import { existsSync } from "node:fs";
import pLimit from "p-limit";
import { scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";

/** Another manager waits four seconds for a listing. */
const WAIT_MS = 1500;
const MAX_AGE_MS = 5 * 60_000;
const MAX_CONCURRENT = 2;

/** A measurement that may still be running, and the last result. */
type Size = { readonly startedAt: number; ended: Promise<void>; isRunning: boolean; bytes: number | undefined };

/** Returns the bytes of each worktree's directory by path, as far as they are known. */
export type MeasureSizes = (records: readonly WorktreeRecord[]) => Promise<Map<string, number | undefined>>;

export function sizeMeter(git: Git): MeasureSizes {
  const sizes = new Map<string, Size>();
  const limit = pLimit(MAX_CONCURRENT);
  const refresh = (record: WorktreeRecord): Promise<void> => {
    const last = sizes.get(record.path);
    const isCurrent = last !== undefined && last.startedAt > Math.max(record.changedAt, Date.now() - MAX_AGE_MS);
    if (last !== undefined && (last.isRunning || isCurrent)) return last.ended;
    const size: Size = { startedAt: Date.now(), ended: Promise.resolve(), isRunning: true, bytes: last?.bytes };
    size.ended = limit(() => diskUsage(git, record))
      .then((bytes) => void (size.bytes = bytes))
      // `du` fails if a file disappears meanwhile. The listing then has the last size, or none.
      .catch(() => undefined)
      .finally(() => (size.isRunning = false));
    sizes.set(record.path, size);
    return size.ended;
  };
  return async (records) => {
    for (const path of sizes.keys()) if (!existsSync(path)) sizes.delete(path);
    await waitAtMost(Promise.all(records.filter(({ path }) => existsSync(path)).map(refresh)), WAIT_MS);
    return new Map(records.map(({ path }) => [path, sizes.get(path)?.bytes]));
  };
}

async function diskUsage(git: Git, { repository, path }: WorktreeRecord): Promise<number> {
  const directories = [path, scratchOf(path)].filter((each) => existsSync(each));
  const output = (await git.program(repository, ["du", "-s", "-k", "-c", ...directories], { worksOn: path })) ?? "";
  // The last line is such as "1234\ttotal".
  return Number.parseInt(output.slice(output.lastIndexOf("\n") + 1), 10) * 1024;
}
