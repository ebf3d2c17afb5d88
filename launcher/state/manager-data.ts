/** Reads and deletes a manager's data directory for one space, without the manager. */
import { existsSync, rmSync, rmdirSync } from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import { retry } from "../../shared/core/async/retry.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { listIfThere, readIfThere, tryReadFile } from "../../shared/core/files.ts";
import { tryLock } from "../../shared/core/keys/file-lock.ts";

/** The part of `coding/manager/worktrees/records.ts` that says where the work is. */
const StoredWorktree = z.object({
  branch: z.string(),
  path: z.string(),
  repository: z.string(),
  run: z.string().optional(),
  state: z.string(),
});
export type StoredWorktree = z.infer<typeof StoredWorktree>;

/** The manager's clone of `COTAL_MANAGER_REPOSITORY`. It has the branches of the tasks, so it is never deleted. */
const CLONE = "repository.git";
const LOCK_WAIT_MS = 30_000;

/** Lists the worktrees whose branch still exists. Their directory may not. Throws if a record is damaged. */
export function storedWorktrees(data: string): StoredWorktree[] {
  const folder = join(data, "worktrees");
  const files = listIfThere(folder).filter((name) => name.endsWith(".json"));
  return files.flatMap((name) => {
    const text = readIfThere(join(folder, name));
    if (text === undefined) return [];
    const record = StoredWorktree.safeParse(parseJson(text)).data;
    if (record === undefined) throw new CotalError(ErrorCode.FailedPrecondition, `cannot parse ${join(folder, name)}`);
    return record.state === "deleted" ? [] : [record];
  });
}

const SpareCheckout = z.object({ path: z.string().refine((path) => basename(path).startsWith(".spare-")) });

/** Lists the unchanged files of deleted worktrees that the manager keeps for the next one. They hold no work. */
export function spareCheckouts(data: string): string[] {
  const folder = join(data, "spares");
  return listIfThere(folder)
    .flatMap((name) => SpareCheckout.safeParse(parseJson(tryReadFile(join(folder, name)) ?? "")).data?.path ?? [])
    .filter((path) => existsSync(path));
}

/**
 * Waits until no manager uses the directory, calls `stopAgents`, and deletes everything but the manager's clone of a
 * repository. Returns the path of that clone, if there is one.
 */
export async function removeManagerData(data: string, stopAgents?: () => Promise<unknown>): Promise<string[]> {
  if (!existsSync(data)) return [];
  const release = await retry({ until: Boolean, delay: 50, timeoutMs: LOCK_WAIT_MS }, () =>
    tryLock(join(data, "lock")),
  );
  if (release === undefined) {
    throw new CotalError(ErrorCode.Conflict, `a manager is still using ${data}`, {
      next: "stop that manager, then run the command again",
    });
  }
  try {
    await stopAgents?.();
    for (const path of spareCheckouts(data)) rmSync(path, { recursive: true, force: true });
    removeEntries(data, [CLONE]);
  } finally {
    release();
  }
  return existsSync(data) ? [join(data, CLONE)] : [];
}

/** Deletes a folder's entries except `kept`, and the folder if it is then empty. Links are not followed. */
export function removeEntries(folder: string, kept: readonly string[]): void {
  for (const name of listIfThere(folder)) {
    if (!kept.includes(name)) rmSync(join(folder, name), { recursive: true, force: true, maxRetries: 3 });
  }
  if (existsSync(folder) && listIfThere(folder).length === 0) rmdirSync(folder);
}
