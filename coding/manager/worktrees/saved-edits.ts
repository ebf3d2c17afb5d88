/**
 * Saves what a step is about to discard from a worktree. Mostly that is a reviewer's edit or a test's output, but it may
 * be what a person wrote meanwhile, and nothing tells them apart.
 *
 * Each save is a commit in the reflog of one ref, so Git removes it when that entry expires.
 */
import { existsSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { StatusEntry } from "../processes/git-output.ts";
import { type Git, withWorktreeList } from "../processes/git.ts";
import { extraFinder } from "./extra-files.ts";
import type { WorktreeRecord, WorktreeRecords } from "./records.ts";
import { importCommit } from "../isolation/transfer.ts";
import type { Tools } from "./checkouts.ts";

/** The part of `worktrees.ts` that this needs. */
type Worktrees = { readonly tools: Tools; readonly records: WorktreeRecords };

const SAVED_REF = "refs/cotal/saved";
/** A larger file that Git does not track is taken for a build product. */
const MAX_NEW_FILE_BYTES = 10 * 1024 * 1024;
const MAX_UNREPORTED = 20;

/**
 * Saves the edited and new files, and any commit other than `expected`. The next result of `diff` reports the save.
 * Leaves the worktree's files, index and branch as they are.
 */
export async function saveEdits(
  { tools, records }: Worktrees,
  record: WorktreeRecord,
  expected: readonly string[] | "any-commit",
): Promise<void> {
  const { git } = tools;
  const { path, repository, branch } = record;
  if (record.isForReview === true) return;
  const { head, entries } = await git.scan(path);
  const files = filesToSave(record, entries, MAX_NEW_FILE_BYTES);
  if (files.length === 0 && (expected === "any-commit" || expected.includes(head))) return;

  const message = `Save the edits in ${branch}`;
  const commit = files.length === 0 ? head : await commitFiles(git, path, { parent: head, files, message });
  await importCommit(tools, record, commit, record.start);
  const update = ["update-ref", "--create-reflog", "-m", message, SAVED_REF, commit];
  const settings = await git.identity(repository);
  await withWorktreeList(() => git.run(repository, update, { settings }));
  const earlier = records.get(path)?.saved ?? [];
  records.save(record, { saved: [...earlier, commit].slice(-MAX_UNREPORTED) });
}

/** Returns a commit with all the worktree's present work, of any size. Its files, index and branch stay as they are. */
export async function snapshotWork(git: Git, record: WorktreeRecord): Promise<string> {
  const { head, entries } = await git.scan(record.path);
  const files = filesToSave(record, entries, Infinity);
  return files.length === 0
    ? head
    : commitFiles(git, record.path, { parent: head, files, message: "Save unfinished work" });
}

/** Says why the result of `snapshotWork` lacks some of the work, if it does. */
export async function snapshotProblem(git: Git, record: WorktreeRecord): Promise<string | undefined> {
  const { path, start } = record;
  const { head, branch, entries } = await git.scan(path);
  if (branch !== record.branch) return "the worktree is not on its branch";
  if (existsSync(join(ownGitDirectory(path), "MERGE_HEAD")) || entries.some(({ kind }) => kind === "conflicted"))
    return "the worktree has an unfinished merge";
  const findExtra = extraFinder(record);
  const committed = head === start ? [] : await git.changedFiles(path, start, head);
  const nested = [...entries, ...committed].find(
    (file) =>
      file.kind !== "ignored" && findExtra(file.path) === undefined && existsSync(join(path, file.path, ".git")),
  );
  return nested && `the work in ${nested.path} is in a Git repository of its own`;
}

function filesToSave(record: WorktreeRecord, entries: readonly StatusEntry[], maxNewBytes: number): string[] {
  const findExtra = extraFinder(record);
  return entries
    .filter((entry) => entry.kind !== "ignored" && findExtra(entry.path) === undefined)
    .filter((entry) => canSave(record.path, entry, maxNewBytes))
    .map((entry) => entry.path);
}

/** A directory here is a submodule or a nested repository, whose files belong to another Git repository. */
function canSave(directory: string, { kind, path }: StatusEntry, maxNewBytes: number): boolean {
  let stats;
  try {
    stats = lstatSync(join(directory, path));
  } catch {
    // A tracked file that is gone is saved as deleted.
    return kind !== "untracked";
  }
  return !stats.isDirectory() && (kind !== "untracked" || stats.size <= maxNewBytes);
}

async function commitFiles(
  git: Git,
  path: string,
  { parent, files, message }: { readonly parent: string; readonly files: string[]; readonly message: string },
): Promise<string> {
  const env = { GIT_INDEX_FILE: join(ownGitDirectory(path), "index-to-save") };
  await git.run(path, ["read-tree", parent], { env });
  const add = ["update-index", "--add", "--remove", "--replace", "-z", "--stdin"];
  await git.run(path, add, { env, input: files.join("\0") });
  const tree = await git.run(path, ["write-tree"], { env });
  return git.run(path, ["commit-tree", "-p", parent, tree], { settings: await git.identity(path), input: message });
}

/** Returns the commits that have been saved since the last call. */
export function takeSaved({ records }: Worktrees, record: WorktreeRecord): { saved?: string[] } {
  const { saved } = record;
  if (saved === undefined) return {};
  records.save(record, { saved: undefined });
  return { saved };
}
