/**
 * Copies a state directory while nothing runs in it. Unlike `cotal backup`, the copy keeps the keys, the sign-ins and the
 * managers' data, and works for an open space, so the previous version can run on it as it is.
 *
 * The copy is inside the state directory, because it has the same secrets, and sandboxes already hide that directory.
 */
import { constants } from "node:fs";
import { cp, lstat, readdir, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { CotalError, ErrorCode, Outcome, systemCode } from "../../shared/core/contract/errors.ts";
import { flushTree, makeFolderDurably, renameDurably } from "../../shared/core/durable-files.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import type { Report } from "../stack/events.ts";

const PROGRESS_INTERVAL_MS = 5000;

/** Returns the folder of the copy, which gets its name only once it is complete. */
export async function backUpState(state: string, report: Report, signal: AbortSignal): Promise<string> {
  const { backups } = launcherPaths(state);
  const incomplete = join(backups, "incomplete");
  const folder = join(backups, new Date().toISOString().replaceAll(/[-:.]/g, ""));
  let files = 0;
  const timer = setInterval(
    () => report({ kind: "waiting", child: "backup", why: `${files} files copied` }),
    PROGRESS_INTERVAL_MS,
  );
  try {
    await rm(incomplete, { recursive: true, force: true });
    makeFolderDurably(incomplete);
    await copyState(state, incomplete, () => {
      signal.throwIfAborted();
      files += 1;
    });
    flushTree(incomplete);
    renameDurably(incomplete, folder);
    return folder;
  } catch (cause) {
    // The next attempt removes whatever this cannot.
    await rm(incomplete, { recursive: true, force: true }).catch(() => undefined);
    const reason = systemCode(cause) === "ENOSPC" ? "the disk is full" : (cause as Error).message;
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot back up ${state} before migrating it: ${reason}`, {
      outcome: Outcome.NotExecuted,
      next: "correct that and start again, or copy the directory yourself and run cotal up --no-backup",
      cause,
    });
  } finally {
    clearInterval(timer);
  }
}

async function copyState(state: string, destination: string, onFile: () => void): Promise<void> {
  const { backups, logs } = launcherPaths(state);
  // A socket or a pipe that a killed process has left has no content.
  const filter = async (path: string): Promise<boolean> => {
    onFile();
    const stats = await lstat(path);
    return !stats.isSocket() && !stats.isFIFO();
  };
  for (const name of await readdir(state)) {
    if ([basename(backups), basename(logs), "lost+found"].includes(name)) continue;
    await cp(join(state, name), join(destination, name), {
      recursive: true,
      preserveTimestamps: true,
      verbatimSymlinks: true,
      mode: constants.COPYFILE_FICLONE,
      filter,
    });
  }
}
