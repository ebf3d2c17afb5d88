/**
 * Stages the work in a worktree.
 *
 * Invariants
 * 1. Files that the preparation or the tests created are never staged, even if an agent has committed them.
 * 2. The index never refers to a commit of another repository that exists only in the worktree.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { listSubmodules } from "./checkouts.ts";
import { type FindEntry, extraFinder } from "./extra-files.ts";
import { stageCaseRenames } from "./letter-case.ts";
import type { ChangedFile, StatusEntry } from "../processes/git-output.ts";
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Worktrees } from "./worktrees.ts";

export const cannotCommit = ({ path }: WorktreeRecord, problem: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot commit in ${path}: ${problem}`, next);

/** Stages everything that is work, and records what it left out. `base` is the commit at which the work begins. */
export async function stageWork(worktrees: Worktrees, record: WorktreeRecord, base: string): Promise<void> {
  const { git } = worktrees.tools;
  const { path } = record;
  const findExtra = extraFinder(record);
  const isExtra = (file: string): boolean => findExtra(file) !== undefined;

  const { branch: current, entries: status } = await git.scan(path);
  assertOnBranch(record, current);
  assertNoConflicts(record, status);

  await stageCaseRenames(git, record, base);
  // Stage the edits to tracked files. The index then also has all that the agent added or committed itself.
  if (status.some(({ kind }) => kind === "changed")) await git.run(path, ["add", "--update"]);
  const staged = await git.stagedFiles(path, base);
  const submodules = new Set((await listSubmodules(git, path)).map((submodule) => submodule.path));

  // Unstage what the agent should not have added. For a nested repository, Git added only the id of its last commit.
  const added = staged.filter(({ kind }) => kind === "added");
  const addedExtras = pathsOf(added).filter(isExtra);
  const addedRepositories = pathsOf(added.filter(({ isRepositoryLink }) => isRepositoryLink)).filter(
    (file) => !submodules.has(file) && !isExtra(file),
  );
  await updateIndex(git, path, "--force-remove", [...addedExtras, ...addedRepositories]);

  assertSubmodulesClean(record, status, addedRepositories);
  for (const file of staged) {
    if (file.isRepositoryLink && submodules.has(file.path)) await assertPublished(git, record, file);
  }

  // Stage the new files, including those of nested repositories.
  const untracked = await flattenRepositories(worktrees, record, findExtra, [
    ...pathsOf(status.filter(({ kind }) => kind === "untracked")),
    ...addedRepositories.map((directory) => `${directory}/`),
  ]);
  const newFiles = untracked.filter((file) => !isExtra(file));
  await updateIndex(git, path, "--add", newFiles);

  const leftOut = [...addedExtras, ...untracked].flatMap((file) => findExtra(file) ?? []);
  recordLeftOut(worktrees, record, leftOut);
}

const pathsOf = (files: readonly { readonly path: string }[]): string[] => files.map(({ path }) => path);

function assertOnBranch(record: WorktreeRecord, current: string): void {
  const { branch } = record;
  if (current === branch) return;
  throw cannotCommit(record, `it is not on its branch ${branch}`, "finish any rebase there, and switch back to it");
}

function assertNoConflicts(record: WorktreeRecord, status: readonly StatusEntry[]): void {
  if (status.every(({ kind }) => kind !== "conflicted")) return;
  throw cannotCommit(record, "it has unresolved conflicts", "resolve them, and mark the files with git add");
}

/** Git reports the nested `repositories` as submodules too, but their files are about to be staged. */
function assertSubmodulesClean(record: WorktreeRecord, status: readonly StatusEntry[], repositories: string[]): void {
  if (!status.some(({ isDirtySubmodule, path }) => isDirtySubmodule && !repositories.includes(path))) return;
  throw cannotCommit(record, "a submodule has uncommitted changes", "discard them: they cannot land with this change");
}

/** Throws unless the submodule's new commit is on one of its remotes, or is an ancestor of its old commit. */
async function assertPublished(git: Git, record: WorktreeRecord, submodule: ChangedFile): Promise<void> {
  const directory = join(record.path, submodule.path);
  if (!existsSync(join(directory, ".git"))) return;
  const published = ["--remotes", ...(submodule.kind === "added" ? [] : [submodule.oldId])];
  const selection = ["--max-count=1", "--ignore-missing", submodule.newId, "--not", ...published];
  if ((await git.commits(directory, ...selection)).length === 0) return;
  const problem = `the submodule ${submodule.path} has a commit that exists only in this worktree, and would be lost`;
  throw cannotCommit(record, problem, "push that commit, or put the submodule back with git submodule update");
}

async function updateIndex(git: Git, cwd: string, action: "--add" | "--force-remove", files: string[]): Promise<void> {
  if (files.length === 0) return;
  await git.run(cwd, ["update-index", action, "--replace", "-z", "--stdin"], { input: files.join("\0") });
}

/**
 * Turns the nested repositories among the `untracked` paths into plain directories, and returns the paths that are
 * untracked then. Git lists such a repository as one path that ends with `/`.
 */
async function flattenRepositories(
  worktrees: Worktrees,
  record: WorktreeRecord,
  findExtra: FindEntry,
  untracked: readonly string[],
): Promise<readonly string[]> {
  const { git } = worktrees.tools;
  const repositories = untracked.filter((file) => file.endsWith("/") && findExtra(file) === undefined);
  if (repositories.length === 0) return untracked;

  // They are recorded first, because nothing else shows afterwards that they were repositories.
  const earlier = worktrees.recordAt(record.path).nested ?? [];
  worktrees.records.save(record, { nested: [...new Set([...earlier, ...repositories])] });
  for (const repository of repositories) {
    const script = "coding/manager/worktrees/scripts/move-git-directory.sh";
    await git.program(record.path, shellScript(script, repository, scratchOf(record.path)), {}, "mv");
  }
  // They may contain further repositories.
  return flattenRepositories(worktrees, record, findExtra, await git.untracked(record.path));
}

function recordLeftOut(worktrees: Worktrees, record: WorktreeRecord, entries: readonly string[]): void {
  const earlier = record.leftOut ?? [];
  const leftOut = [...new Set([...earlier, ...entries])];
  if (leftOut.length > earlier.length) worktrees.records.save(record, { leftOut });
}
