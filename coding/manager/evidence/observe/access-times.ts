/**
 * Records which files a command reads, by setting their access times back before it starts.
 *
 * Invariants
 * 1. There is a result only if every time was set back, and the read of a control file was recorded.
 * 2. Between setting the times and collecting them, Cotal reads none of the files.
 * 3. Times are set by Git's user, in the worktree's sandbox if it has one, and never through a link.
 * 4. Git's index is up to date before, so that the files do not look modified. Afterwards, the caller's scan updates it.
 *    Without that, `git reset` would write the files again, and the next build would repeat its work.
 */
import { lstatSync } from "node:fs";
import { join, resolve } from "node:path";
import { unlessFailing } from "../../../../shared/core/files.ts";
import { ownGitDirectory } from "../../../../services/manager/sandbox/repository.ts";
import { type Git, unlessGitFails } from "../../processes/git.ts";

/** The paths are those of regular files that are not empty, from the root of the checkout. */
export type Watch = {
  readonly files: readonly string[];
  /** Those of `files` that get a new modification time, so that a build or a test runner cannot use its cache for them. */
  readonly renewed: readonly string[];
  /** Files that tests have no use for. A command that reads one probably copies, hashes or searches everything. */
  readonly unrelated: readonly string[];
};

export type Reads = {
  readonly files: ReadonlySet<string>;
  /** False if the command read an unrelated file, or ran Git, which reads files to compare them. */
  readonly isSelective: boolean;
};

/** For `touch -t`. Linux records the next read of a file whose access time is older than its modification time. */
const LONG_AGO = "200001020000";
const LATER_THAN_LONG_AGO_MS = Date.UTC(2001, 0);

/** Setting an access time changes the file's `ctime`, for which `git diff-index` would call the file modified. */
const IGNORE_CTIME = { GIT_CONFIG_COUNT: "1", GIT_CONFIG_KEY_0: "core.trustctime", GIT_CONFIG_VALUE_0: "false" };

/** `run` must give the command the variables. `reads` is absent if access times do not work in this checkout. */
export async function recordReads<T>(
  git: Git,
  checkout: string,
  watch: Watch,
  run: (variables: Readonly<Record<string, string>>) => Promise<T>,
): Promise<{ readonly result: T; readonly reads?: Reads }> {
  if (watch.files.length === 0) return { result: await run({}) };
  const index = join(ownGitDirectory(checkout), "index");
  const isRecording = await startRecording(git, checkout, watch, index).catch(unlessGitFails);
  const result = await run(IGNORE_CTIME);

  const wasRead = (path: string): boolean => accessOf(checkout, path) === "read";
  const readsEverything = watch.unrelated.some(wasRead);
  const reads = { files: new Set(watch.files.filter(wasRead)), isSelective: !readsEverything && !wasRead(index) };
  return isRecording === true ? { result, reads } : { result };
}

/** Returns whether reads are recorded from now on. */
async function startRecording(git: Git, checkout: string, watch: Watch, index: string): Promise<boolean> {
  const touch = async (options: readonly string[], paths: readonly string[]): Promise<void> => {
    const input = paths.map((path) => resolve(checkout, path)).join("\0");
    if (input !== "") await git.program(checkout, ["xargs", "-0", "touch", "-c", "-h", ...options], { input }, "touch");
  };
  const setBack = (paths: readonly string[]): Promise<void> => touch(["-a", "-t", LONG_AGO], paths);
  const [control = ""] = watch.files;

  await touch(["-m"], watch.renewed);
  await git.run(checkout, ["update-index", "-q", "--ignore-submodules", "--refresh"], { isQuery: true });
  await setBack([control]);
  await git.program(checkout, ["head", "-c", "1", join(checkout, control)]);
  if (accessOf(checkout, control) !== "read") return false;

  const all = [...watch.files, ...watch.unrelated, index];
  await setBack(all);
  return all.every((path) => accessOf(checkout, path) !== "read");
}

function accessOf(checkout: string, path: string): "read" | "unread" | "missing" {
  const stats = unlessFailing(() => lstatSync(resolve(checkout, path)));
  if (stats === undefined) return "missing";
  return stats.atimeMs > LATER_THAN_LONG_AGO_MS ? "read" : "unread";
}
