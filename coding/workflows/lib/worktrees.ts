/** The steps that work on a Git worktree. `cotal.diff` does several jobs, depending on its options: each has a name here. */
import { asStepError } from "./errors.ts";

/** `cotal.diff` returns evidence whenever it gets an option other than a message, as it does in this file. */
export type Change = Cotal.Change & { readonly evidence: Cotal.Evidence };
export type ChangeRef = Pick<Cotal.Change, "worktree" | "run" | "base" | "commit">;

type DiffOptions = Parameters<typeof cotal.diff>[1];
/** Where a new worktree starts: from the remote's branch (`via`), from another worktree, or else from the workspace. */
export type Origin = Pick<DiffOptions, "via" | "from" | "untrusted">;
/** The name of the command that runs the tests, or null if there is none. */
export type Check = string | null;

async function diff(worktree: string, options: DiffOptions): Promise<Change> {
  const change = (await cotal.diff(worktree, options)) as Change;
  for (const commit of change.saved ?? []) {
    log(
      `Edits made during the tests or the review are not in the change. See them with: git show ${commit.slice(0, 12)}`,
    );
  }
  return change;
}

/** Creates a worktree with its dependencies, for an agent with this persona. */
export async function prepareWorktree(worktree: string, persona: string, origin: Origin): Promise<void> {
  await diff(worktree, { name: "prepare", persona, ...origin });
}

/** Creates a worktree with its dependencies, and tests the commit that it starts from. */
export function prepareAndTestBase(worktree: string, persona: string, origin: Origin, check: Check): Promise<Change> {
  return diff(worktree, { name: "base", persona, ...origin, check: check ?? undefined });
}

/** Commits all the work as one commit, through the repository's hooks. */
export function commitAsOne(worktree: string, message: string): Promise<Change> {
  return diff(worktree, { name: "change", message, squash: true });
}

/** Tests exactly this change, whatever has been written to its worktree since. */
export function testChange(worktree: string, change: Change, check: Check): Promise<Change> {
  return diff(worktree, { name: "test", reset: change, check: check ?? undefined });
}

/** Like `testChange`, with one of the commands that run before the full tests. */
export function runQuickCheck(worktree: string, change: Change, check: string): Promise<Change> {
  return diff(worktree, { name: "quick-check", reset: change, check });
}

/** Tests all the commits that have collected on a worktree's branch. */
export function testBranch(worktree: string, persona: string, check: Check): Promise<Change> {
  return diff(worktree, { name: "result", persona, check: check ?? undefined });
}

/** Creates a worktree that only shows existing commits, and tests them. */
export function testCommits(
  worktree: string,
  subject: Pick<DiffOptions, "persona" | "review" | "untrusted">,
  check: Check,
): Promise<Change> {
  return diff(worktree, { name: "test", ...subject, check: check ?? undefined });
}

/** Adds files to the work, without the repository's hooks. */
export async function addFiles(worktree: string, files: readonly Cotal.AddedFile[]): Promise<void> {
  await diff(worktree, { name: "add-tests", files });
}

export const refOf = ({ worktree, run: runId, base, commit }: ChangeRef): ChangeRef => ({
  worktree,
  run: runId ?? run().id,
  base,
  commit,
});

/** Runs new test files, or those of other changes, on a change. Its worktree is not touched. */
export async function tryTests(
  change: Change,
  check: string,
  tests: readonly (Cotal.AddedFile | { readonly from: ChangeRef })[],
  options: { readonly onBase?: true; readonly mayReplace?: true },
): Promise<readonly Cotal.TestTrial[]> {
  const args = { change: refOf(change), check, tests: [...tests], ...options };
  const reply: unknown = await cotal.call("manager", "try-tests", args, { name: "try-tests" });
  return (reply as { trials?: Cotal.TestTrial[] }).trials ?? [];
}

/** Whether anything has been edited or committed in a change's worktree since. Commits those edits, if it can. */
export async function isEditedSince({ worktree, commit }: Pick<Change, "worktree" | "commit">): Promise<boolean> {
  try {
    return (await cotal.diff(worktree, { name: "edits", message: "Edit by hand" })).commit !== commit;
  } catch (error) {
    // A hook may refuse the edits, or the worktree may have left its branch. Neither may pass for "nothing was edited".
    log(`The worktree ${worktree} may have been edited: ${asStepError(error).message}`);
    return true;
  }
}

/** Discards whatever has been written to a worktree since this change. The manager saves it first. */
export async function discardLaterEdits(worktree: string, change: Change): Promise<void> {
  await diff(worktree, { name: "restore", reset: change });
}

/** Moves the work onto the newest commit of its target. The result's evidence has the paths that conflict. */
export function rebaseWork(worktree: string): Promise<Change> {
  return diff(worktree, { name: "rebase", rebase: true });
}

/**
 * Puts a change from another worktree on the newest commit of this one's target. Returns the paths that conflict. With
 * `pr`, this worktree then updates that one's open pull request.
 */
export async function takeOverChange(worktree: string, change: ChangeRef, pr: boolean): Promise<readonly string[]> {
  const options = { name: "rebase", rebase: true, reset: change, takeOverPullRequest: pr ? true : undefined };
  return (await diff(worktree, options)).evidence.conflicts ?? [];
}

/** Deletes a worktree and its branch. `runId` is the run that created it. */
export async function removeWorktree(worktree: string, runId: string | undefined): Promise<void> {
  const args = runId === undefined ? { worktree } : { worktree, run: runId };
  await cotal.call("manager", "worktree-remove", args, { name: "remove" });
}

/** For a worktree of this run that holds no work, and so does no harm if it stays. */
export async function tryToRemoveWorktree(worktree: string): Promise<void> {
  try {
    await removeWorktree(worktree, run().id);
  } catch (error) {
    log(`The worktree ${worktree} was not removed: ${asStepError(error).message}`);
  }
}
