/**
 * Commits the work in a worktree, and rewrites its branch.
 *
 * Invariants
 * 1. Files that the preparation or the tests created are never committed.
 * 2. No commit refers to a repository's commit that exists only in the worktree.
 * 3. At every moment, the work is in the worktree's files or in the record's `restoreTo`.
 */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { HookRefusal } from "../../../../shared/changes/contract/evidence.ts";
import type { ChangeRef } from "../../../../shared/changes/contract/workspace.ts";
import { scratchOf } from "../../../../shared/changes/worktrees/folder.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { ownGitDirectory } from "../../sandbox/repository.ts";
import { missingProgram } from "../evidence/check-output.ts";
import { restoreCheckout } from "./checkouts.ts";
import { extraFinder } from "./extra-files.ts";
import { type Git, GitError, type GitOptions, gitCommand } from "../processes/git.ts";
import { endOf } from "../processes/output.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Worktrees } from "./worktrees.ts";

const SUBMODULE_MODE = "160000";
const HOOK_OUTPUT_CHARACTERS = 6000;

const cannotCommit = ({ path }: WorktreeRecord, problem: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot commit in ${path}: ${problem}`, next);

/** Stages everything that is work, and records what it left out. */
export async function stageWork(worktrees: Worktrees, record: WorktreeRecord, base: string): Promise<void> {
  const { git } = worktrees.tools;
  const { path, branch } = record;
  if ((await git.currentBranch(path)) !== branch)
    throw cannotCommit(record, `it is not on its branch ${branch}`, "finish any rebase there, and switch back to it");
  const status = await git.list(path, ["status", "--porcelain=v2", "-z", "--no-renames", "--untracked-files=all"]);
  if (status.some((entry) => entry.startsWith("u ")))
    throw cannotCommit(record, "it has unresolved conflicts", "resolve them, and mark the files with git add");

  const findExtra = extraFinder(record);
  const leftOut = new Set(record.leftOut);
  const isWork = (file: string): boolean => {
    const entry = findExtra(file);
    if (entry !== undefined) leftOut.add(entry);
    return entry === undefined;
  };
  const update = async (option: string, files: readonly string[]): Promise<unknown> =>
    files.length > 0 &&
    git.run(path, ["update-index", option, "--replace", "-z", "--stdin"], { input: files.join("\0") });
  if (status.some((entry) => entry.startsWith("1 "))) await git.run(path, ["add", "--update"]);
  const staged = await stagedChanges(git, path, base);
  const added = staged.filter(({ isNew }) => isNew);
  const extra = added.map(({ file }) => file).filter((file) => !isWork(file));
  const submodules = await submodulePaths(git, path);
  const links = added.filter(({ mode, file }) => mode === SUBMODULE_MODE && !submodules.has(file) && isWork(file));
  await update("--force-remove", [...extra, ...links.map(({ file }) => file)]);

  const isDirty = (entry: string): boolean =>
    /^1 .. S.(?:M|.U)/.test(entry) && !links.some(({ file }) => entry.endsWith(` ${file}`));
  if (status.some(isDirty))
    throw cannotCommit(
      record,
      "a submodule has uncommitted changes",
      "discard them: they cannot land with this change",
    );
  for (const change of staged.filter(({ mode, file }) => mode === SUBMODULE_MODE && submodules.has(file)))
    await assertPublished(git, record, change);

  let untracked = [
    ...status.flatMap((entry) => (entry.startsWith("? ") ? entry.slice(2) : [])),
    ...links.map(({ file }) => `${file}/`),
  ];
  // Git lists a nested repository as a directory, and would commit only the name of its last commit.
  for (let nested; (nested = untracked.filter((file) => isWork(file) && file.endsWith("/"))).length > 0;) {
    await flatten(worktrees, record, nested);
    untracked = await git.list(path, ["ls-files", "-z", "--others", "--exclude-standard"]);
  }
  await update("--add", untracked.filter(isWork));
  if (leftOut.size > (record.leftOut?.length ?? 0)) worktrees.records.save(record, { leftOut: [...leftOut] });
}

type StagedChange = { readonly file: string; readonly mode: string; readonly ids: string[]; readonly isNew: boolean };

async function stagedChanges(git: Git, path: string, base: string): Promise<StagedChange[]> {
  const fields = await git.list(path, ["diff-index", "--cached", "-z", "--ignore-submodules=none", base]);
  return fields.flatMap((field, index) => {
    const [, mode = "", before = "", after = "", letter] = field.split(" ");
    return index % 2 === 0 ? { file: fields[index + 1] ?? "", mode, ids: [before, after], isNew: letter === "A" } : [];
  });
}

async function submodulePaths(git: Git, path: string): Promise<Set<string>> {
  if (!existsSync(join(path, ".gitmodules"))) return new Set();
  const query = ["config", "-z", "--file", ".gitmodules", "--get-regexp", String.raw`^submodule\..*\.path$`];
  return new Set((await git.list(path, query, { isQuery: true })).map((entry) => entry.split("\n")[1] ?? ""));
}

async function assertPublished(git: Git, record: WorktreeRecord, { file, ids, isNew }: StagedChange): Promise<void> {
  const [before = "", after = ""] = ids;
  const directory = join(record.path, file);
  if (!existsSync(join(directory, ".git"))) return;
  const known = ["--not", "--remotes", ...(isNew ? [] : [before])];
  if ((await git.run(directory, ["rev-list", "--max-count=1", "--ignore-missing", after, ...known])) === "") return;
  const problem = `the submodule ${file} has a commit that exists only in this worktree, and would be lost`;
  throw cannotCommit(record, problem, "push that commit, or put the submodule back with git submodule update");
}

/** Moves the `.git` of each directory to the worktree's scratch directory, so that its files can be committed. */
async function flatten({ tools, records }: Worktrees, record: WorktreeRecord, directories: string[]): Promise<void> {
  records.save(record, { nested: [...new Set([...(records.get(record.path)?.nested ?? []), ...directories])] });
  const move = 'mkdir -p "$1" && to=$(mktemp -d "$1/nested-XXXXXX") && mv -- "$2.git" "$to"';
  for (const directory of directories)
    await tools.git.program(record.path, ["sh", "-c", move, "sh", scratchOf(record.path), directory], {}, "mv");
}

type CommitOptions = Pick<GitOptions, "hooks" | "signal"> & { readonly message: string };

/** Commits what is staged, if anything. Returns whether it did. */
export async function commitStaged(git: Git, record: WorktreeRecord, options: CommitOptions): Promise<boolean> {
  const { path, sandbox } = record;
  const query = ["diff-index", "--cached", "--quiet", "--ignore-submodules=dirty", "HEAD"];
  if ((await git.query(path, query)) !== undefined && (await git.commitOf(path, "MERGE_HEAD")) === undefined)
    return false;
  const settings = await git.identity(path);
  const commit = gitCommand(["commit", "--quiet", "--cleanup=whitespace", "--file", "-"], { ...options, settings });
  // A sandbox cannot delete a packed stash, which lint-staged's clean-up does unless another entry is left.
  const keepStash =
    '"$1" rev-parse -q --verify refs/stash >/dev/null && "$1" update-ref --create-reflog refs/stash HEAD; exec "$@"';
  const next = "the work is still in the worktree; fix what Git or its hook reports, and repeat the step";
  const command = sandbox !== undefined && options.hooks === true ? ["sh", "-c", keepStash, "sh", ...commit] : commit;
  await git.program(path, command, { input: options.message, signal: options.signal, next }, "git commit");
  return true;
}

/**
 * Makes the staged work one commit on `base`, so that the hooks see what they would if the user committed it. If a hook
 * refuses, the commit is made without hooks and the refusal is recorded.
 */
export async function commitAsOne(
  worktrees: Worktrees,
  record: WorktreeRecord,
  base: string,
  options: CommitOptions,
): Promise<void> {
  const { git } = worktrees.tools;
  const { path } = record;
  // Git refuses a soft reset during a merge.
  await git.run(path, ["merge", "--quit"]);
  await git.run(path, ["reset", "--quiet", "--soft", base]);
  const staged = await git.run(path, ["write-tree"]);
  let refusal = await tryHooks(git, record, options);
  if (refusal !== undefined) {
    await stageWork(worktrees, record, base);
    // Some hooks format the files, and then fail so that the user stages the result.
    if ((await git.run(path, ["write-tree"])) !== staged) refusal = await tryHooks(git, record, options);
  }
  if (refusal !== undefined) await commitStaged(git, record, { ...options, hooks: false });
  const commit = await git.run(path, ["rev-parse", "HEAD"]);
  worktrees.records.save(record, { refused: refusal && { commit, refusal } });
}

async function tryHooks(git: Git, record: WorktreeRecord, options: CommitOptions): Promise<HookRefusal | undefined> {
  // Git writes this file after the hook pre-commit, and before those that check the message.
  const messageFile = join(ownGitDirectory(record.path), "COMMIT_EDITMSG");
  await git.program(record.path, ["rm", "-f", messageFile]);
  try {
    await commitStaged(git, record, { ...options, hooks: true });
    return undefined;
  } catch (thrown) {
    if (!(thrown instanceof GitError)) throw thrown;
    const of = statSync(messageFile, { throwIfNoEntry: false }) === undefined ? "files" : "message";
    const output = endOf(thrown.output, HOOK_OUTPUT_CHARACTERS);
    return { of, output, cannotRun: missingProgram(output) !== undefined };
  }
}

/** Replaces the work in a worktree with a change. */
export async function resetTo(worktrees: Worktrees, record: WorktreeRecord, change: ChangeRef): Promise<void> {
  const { git } = worktrees.tools;
  if (!(await git.isAncestor(record.repository, change.base, change.commit)))
    throw cannotCommit(record, "the base of reset is not an ancestor of its commit", "pass the result of diff");
  const saved = worktrees.records.save(record, { start: change.base, restoreTo: change.commit });
  await restoreCheckout(git, saved, change.commit);
  worktrees.records.save(record, { restoreTo: undefined });
}

/**
 * Moves the committed work from `base` onto `tip`, as one commit. Commits that the target has lost since stay out.
 * Returns the paths that conflicted, which are committed with their conflict markers.
 */
export function moveOnto(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { base, commit }: Pick<ChangeRef, "base" | "commit">,
  tip: string,
  alsoSave: Partial<WorktreeRecord> = {},
): Promise<string[]> {
  const { git } = worktrees.tools;
  const { path, repository } = record;
  return worktrees.temporarily(record, commit, async () => {
    const [settings, message] = await Promise.all([git.identity(path), git.messages(repository, "-1", commit)]);
    const work = await git.run(path, ["commit-tree", "-p", base, `${commit}^{tree}`], { settings, input: message });
    await restoreCheckout(git, record, tip);
    const pick = { settings: [...settings, "rerere.enabled=false"], isQuery: true };
    await git.run(path, ["cherry-pick", "--no-commit", work], pick);
    const conflicts = await git.list(path, ["diff", "-z", "--name-only", "--diff-filter=U"]);
    await git.run(path, ["add", "--update"]);
    await commitStaged(git, record, { message });
    worktrees.records.save(record, { start: tip, ...alsoSave, restoreTo: await git.run(path, ["rev-parse", "HEAD"]) });
    return conflicts;
  });
}
