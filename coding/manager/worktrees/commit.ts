/**
 * Commits what `stage.ts` has staged in a worktree, and rewrites its branch.
 *
 * Invariant: at every moment, the work is in the worktree's files or in the record's `restoreTo`.
 */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { HookRefusal } from "../../contract/evidence.ts";
import type { ChangeRef } from "../../contract/workspace.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import { missingProgram } from "../evidence/check-output.ts";
import { restoreCheckout } from "./checkouts.ts";
import { wrappedHooksParameter } from "./hook-settings.ts";
import { wrapHooks } from "./hooks.ts";
import { type Git, GitError, type GitOptions, gitCommand } from "../processes/git.ts";
import { endOf } from "../processes/output.ts";
import type { WorktreeRecord } from "./records.ts";
import { saveEdits } from "./saved-edits.ts";
import { cannotCommit, stageWork } from "./stage.ts";
import type { Worktrees } from "./worktrees.ts";

const HOOK_OUTPUT_CHARACTERS = 6000;
const COMMIT_IN_SANDBOX = "coding/manager/worktrees/scripts/commit-in-sandbox.sh";

type CommitOptions = Pick<GitOptions, "hooks" | "signal"> & { readonly message: string };

/** Returns the commit that is being merged into a worktree, if any. Git always stores that in a file. */
export async function mergeHeadOf(git: Git, worktree: string): Promise<string | undefined> {
  return existsSync(join(ownGitDirectory(worktree), "MERGE_HEAD")) ? git.commitOf(worktree, "MERGE_HEAD") : undefined;
}

/** Commits what is staged, if anything. Returns whether it did. */
export async function commitStaged(git: Git, record: WorktreeRecord, options: CommitOptions): Promise<boolean> {
  const { path } = record;
  const query = ["diff-index", "--cached", "--quiet", "--ignore-submodules=dirty", "HEAD"];
  if ((await git.query(path, query)) !== undefined && (await mergeHeadOf(git, path)) === undefined) return false;
  const args = ["commit", "--quiet", "--cleanup=whitespace", "--file", "-"];
  const next = "the work is still in the worktree; fix what Git or its hook reports, and repeat the step";
  const gitOptions = { settings: await git.identity(path), input: options.message, signal: options.signal, next };
  if (options.hooks === true) await runWithHooks(git, record, args, gitOptions);
  else await git.run(path, args, gitOptions);
  return true;
}

async function runWithHooks(git: Git, record: WorktreeRecord, args: string[], options: GitOptions): Promise<void> {
  const { path, sandbox } = record;
  // It is not a refusal by a hook if this fails.
  await wrapHooks(git, record).catch((thrown: unknown) => {
    throw thrown instanceof GitError
      ? cannotCommit(record, thrown.message, "fix the cause and repeat the step")
      : thrown;
  });
  const commit = gitCommand(args, { ...options, hooks: true });
  const command = sandbox === undefined ? commit : shellScript(COMMIT_IN_SANDBOX, ...commit);
  await git.program(path, command, { ...options, parameters: wrappedHooksParameter(path) }, "git commit");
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

/** Replaces the work in a worktree with a change. What it discards is saved first. */
export async function resetTo(
  worktrees: Worktrees,
  record: WorktreeRecord,
  change: Pick<ChangeRef, "base" | "commit">,
): Promise<void> {
  const { git } = worktrees.tools;
  if (!(await git.isAncestor(record.repository, change.base, change.commit)))
    throw cannotCommit(record, "the base of reset is not an ancestor of its commit", "pass the result of diff");
  await saveEdits(worktrees, record, [change.commit, record.start]);
  const saved = worktrees.records.save(record, { start: change.base, restoreTo: change.commit });
  await restoreCheckout(git, saved, change.commit);
  const reviewed = record.isForReview === true ? change.commit : undefined;
  // The workspace takes nothing from the clone of a review, not even the position of its branch.
  if (reviewed !== undefined && record.synced !== undefined)
    await git.run(record.repository, ["update-ref", `refs/heads/${record.branch}`, reviewed]);
  worktrees.records.save(record, { restoreTo: undefined, reviewed });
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
  // The files are about to be replaced, so even the edits since the last scan must be saved.
  git.recent.forget();
  return worktrees.temporarily(record, commit, async () => {
    const [settings, message] = await Promise.all([git.identity(path), git.messageOf(repository, commit)]);
    const work = await git.run(path, ["commit-tree", "-p", base, `${commit}^{tree}`], { settings, input: message });
    await restoreCheckout(git, record, tip);
    const pick = { settings: [...settings, "rerere.enabled=false"], isQuery: true };
    await git.run(path, ["cherry-pick", "--no-commit", work], pick);
    const conflicts = await git.conflicts(path);
    await git.run(path, ["add", "--update"]);
    await commitStaged(git, record, { message });
    worktrees.records.save(record, { start: tip, ...alsoSave, restoreTo: await git.run(path, ["rev-parse", "HEAD"]) });
    return conflicts;
  });
}
