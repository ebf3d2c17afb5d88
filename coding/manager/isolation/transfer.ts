/**
 * Copies commits from a task's clone to the workspace, and keeps the task's branch the same in both. For a linked worktree,
 * these functions do nothing.
 *
 * Invariants
 * 1. The workspace's Git never opens a clone. It reads a plain file, checks the objects in it, and stores each under the
 *    hash of its content, so a task cannot replace an object.
 * 2. A task moves no ref of the workspace but its own branch. Nothing at all leaves the clone of a review.
 */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { commonDirectory } from "../../../services/manager/sandbox/repository.ts";
import { splitFields } from "../processes/git-output.ts";
import { type Git, GitError, OBJECT_ID } from "../processes/git.ts";
import type { Checkout, Tools } from "../worktrees/checkouts.ts";
import type { WorktreeRecord, WorktreeRecords } from "../worktrees/records.ts";

type Worktrees = { readonly tools: Tools; readonly records: WorktreeRecords };

/** `known` is a commit that the workspace has, with its history. */
export async function importCommit(tools: Tools, checkout: Checkout, commit: string, known: string): Promise<void> {
  const { git, clones } = tools;
  const { repository, path } = checkout;
  if (clones?.has(path) !== true) return;
  if (!OBJECT_ID.test(commit)) throw new GitError(`cannot read ${path}`, "Git did not print the id of a commit");
  const file = join(clones.transfers, randomUUID());
  try {
    const pack = ["pack-objects", "--quiet", "--revs", "--local", "--stdout"];
    await git.run(path, pack, { input: `${commit}\n^${known}\n`, outputFile: file });
    await git.run(repository, ["unpack-objects", "-q", "--strict"], { inputFile: file });
    await importLfsFiles(git, checkout, file);
  } finally {
    rmSync(file, { force: true });
  }
}

async function importLfsFiles(git: Git, { repository, path }: Checkout, file: string): Promise<void> {
  const own = join(path, ".git");
  if (!existsSync(join(own, "lfs/objects"))) return;
  const names = splitFields((await git.program(own, ["find", "lfs/objects", "-type", "f", "-print0"])) ?? "");
  const shared = commonDirectory(repository);
  for (const name of names.filter((each) => OBJECT_ID.test(basename(each)) && !existsSync(join(shared, each)))) {
    await git.program(own, ["cat", "--", name], { outputFile: file });
    // `clean` stores its input under its hash.
    await git.run(repository, ["lfs", "clean"], { inputFile: file });
  }
}

/**
 * Passes on how a worktree's branch has moved: in the clone by commits, and in the workspace by signing or by a change that
 * landed on it. Call it within `Worktrees.exclusively`. Safe to repeat.
 */
export async function syncBranch({ tools, records }: Worktrees, path: string): Promise<void> {
  const { git } = tools;
  const record = records.get(path);
  if (record?.synced === undefined || record.isForReview === true || record.restoreTo !== undefined) return;
  if (record.state === "disposable" || !existsSync(join(path, ".git"))) return;
  const { repository, branch, synced } = record;
  const shared = await git.tipOf(repository, branch);
  if (shared === undefined) return;
  if (shared !== synced) await followWorkspace(git, record, shared);

  const own = await git.run(path, ["rev-parse", "--verify", `refs/heads/${branch}`]);
  if (own !== shared) {
    await importCommit(tools, record, own, shared);
    await git.run(repository, ["update-ref", `refs/heads/${branch}`, own, shared]);
  }
  if (own !== synced) records.save(record, { synced: own });
}

/** Keeps uncommitted work, and any commit that the clone has gained meanwhile. */
async function followWorkspace(git: Git, { path, branch, synced = "" }: WorktreeRecord, commit: string): Promise<void> {
  const own = await git.tipOf(path, branch);
  if (own === commit) return;
  const next = `the branch ${branch} has moved in the workspace, so merge ${commit} in the worktree`;
  if ((await git.currentBranch(path)) !== branch)
    await git.run(path, ["update-ref", `refs/heads/${branch}`, commit, synced], { next });
  else if (own === synced) {
    // `--keep` takes a file with a new time for an edited one.
    await git.run(path, ["update-index", "-q", "--refresh"], { isQuery: true });
    await git.run(path, ["reset", "--quiet", "--keep", commit], { next });
  } else await git.run(path, ["merge", "--quiet", "--no-edit", commit], { next, settings: await git.identity(path) });
}
