/**
 * Frees the disk space of a run's worktree a week after the run has ended. Its branch stays.
 *
 * Invariants
 * 1. The directory is deleted only once all its work is on its branch. Until then, every step is safe to repeat.
 * 2. If it has work that no commit can hold, such as an edited `.env`, only its installed dependencies are deleted.
 */
import { existsSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import { ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import { editedEntries } from "../setup/installed.ts";
import { removeInstalled } from "../setup/prepare.ts";
import { isCommitted } from "./checkouts.ts";
import { commitStaged } from "./commit.ts";
import { extraFinder, listIgnored, listUnlanded, toolDirectoryOf } from "./extra-files.ts";
import type { WorktreeRecord } from "./records.ts";
import { stageWork } from "./stage.ts";
import type { Worktrees } from "./worktrees.ts";

const KEEP_MS = 7 * 86_400_000;
const SAVE_MESSAGE = "Save unfinished work";

export type ExpiryContext = {
  readonly worktrees: Worktrees;
  readonly state: { readonly hasRunEnded: (run: string) => Promise<boolean> };
  readonly closing: AbortSignal;
  readonly log: Log;
};

/** A task to repeat. A worktree that fails is tried again the next time, and does not hold up the others. */
export async function expireWorktrees(context: ExpiryContext, now = Date.now()): Promise<void> {
  const { worktrees, closing, log } = context;
  await worktrees.tools.spares.removeOld(now);
  for (const { path } of worktrees.records.all().filter(isCandidate)) {
    if (worktrees.isInUse(path)) continue;
    try {
      await worktrees.exclusively(path, () => expire(context, path, now));
    } catch (err) {
      // An outage of the broker is reported elsewhere.
      if (closing.aborted || isTransient(err)) return;
      log.warn("Could not free the space of an ended run's worktree", { path, err });
    }
  }
}

/** A worktree without a run belongs to a person's agent, and nothing says when that person has finished. */
const isCandidate = ({ run, state, restoreTo, path }: WorktreeRecord): boolean =>
  run !== undefined &&
  (state === "ready" || state === "checked-out") &&
  restoreTo === undefined &&
  existsSync(join(path, ".git"));

async function expire({ worktrees, state, log }: ExpiryContext, path: string, now: number): Promise<void> {
  const record = worktrees.records.get(path);
  if (record?.run === undefined || !isCandidate(record)) return;
  const hasEnded = (await Promise.all([record.run, ...record.forks].map(state.hasRunEnded))).every(Boolean);
  // Saving sets `changedAt`, from which the week counts. A later use of the worktree sets it too.
  if (hasEnded !== (record.hasEnded === true)) return void worktrees.records.save(record, { hasEnded });
  if (!hasEnded || now - record.changedAt < KEEP_MS || worktrees.isInUse(path)) return;
  if (now - (await lastEditOf(worktrees, record)) < KEEP_MS) return;
  if (!(await worktrees.tools.teardowns.runBriefly(path))) return;

  const obstacle = await saveWork(worktrees, worktrees.recordAt(path));
  if (obstacle === undefined) {
    await worktrees.removeDirectory(record);
    log.info("Removed the directory of an ended run's worktree", { path, branch: record.branch });
  } else {
    await removeDependencies(worktrees, worktrees.recordAt(path));
    worktrees.records.save(record, {});
    log.info("Removed only the dependencies of an ended run's worktree", { path, obstacle });
  }
}

/** Returns when a person last edited a file or committed in the directory. */
async function lastEditOf({ tools: { git } }: Worktrees, { path }: WorktreeRecord): Promise<number> {
  const edited = (await git.status(path)).map((entry) => join(path, entry.path));
  return [...edited, join(ownGitDirectory(path), "logs/HEAD")]
    .map((file) => lstatSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0)
    .reduce((latest, time) => Math.max(latest, time), 0);
}

/** Commits the work without hooks, which could refuse or change it. Returns why some work is only in the directory. */
async function saveWork(worktrees: Worktrees, record: WorktreeRecord): Promise<string | undefined> {
  const { git } = worktrees.tools;
  try {
    await stageWork(worktrees, record, "HEAD");
    await commitStaged(git, record, { message: SAVE_MESSAGE });
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.FailedPrecondition)) return thrown.message;
    throw thrown;
  }
  if (!(await isCommitted(git, record, "skip"))) return "some of its work cannot be committed";
  // Their files are committed, but their history is in the scratch directory.
  const [nested] = worktrees.recordAt(record.path).nested ?? [];
  if (nested !== undefined) return `${nested} was a repository of its own`;

  const findExtra = extraFinder(record);
  const created = (await listUnlanded(git, record)).filter((entry) => findExtra(entry) === undefined);
  const copied = record.copied?.filter((entry) => toolDirectoryOf(entry) === undefined);
  const [ignored] = [...created, ...(await editedEntries({ ...record, copied, variables: {} }))];
  return ignored === undefined ? undefined : `${ignored} was written there, and is not committed`;
}

/** The next check notices that they are missing, and installs them again. */
async function removeDependencies({ tools }: Worktrees, record: WorktreeRecord): Promise<void> {
  const entries = [...(record.copied ?? []), ...(await listIgnored(tools.git, record.path))];
  await removeInstalled(tools, { ...record, copied: entries.filter((entry) => toolDirectoryOf(entry) === entry) });
}
