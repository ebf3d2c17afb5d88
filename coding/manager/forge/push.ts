/**
 * Pushes a worktree's commits, if the repository's `pre-push` hook accepts them.
 *
 * A hook runs code that agents wrote, and `git push` has the credential. So they are two steps: the hook runs by itself,
 * in the worktree and its sandbox, and then Git pushes without hooks.
 */
import { join } from "node:path";
import type { LandResult } from "../../contract/workspace.ts";
import { withoutCredential } from "../../forge/address.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import { missingProgram } from "../evidence/check-output.ts";
import { type Git, GitError, gitProgram, unlessGitFails } from "../processes/git.ts";
import { endOf } from "../processes/output.ts";
import { wrappedHooksParameter } from "../worktrees/hook-settings.ts";
import { wrapHooks } from "../worktrees/hooks.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import { newestOf } from "./fetch.ts";
import type { Upstream } from "./upstream.ts";
import type { Job } from "../jobs.ts";

const HOOK_OUTPUT_CHARACTERS = 6000;
const RUN_HOOK_FILE = "coding/manager/forge/scripts/run-pre-push-file.sh";
const RUN_ALL_HOOKS = "coding/manager/forge/scripts/run-pre-push-hooks.sh";

type HookCommand = { readonly command: readonly string[]; readonly parameters: string };
type Push = Pick<Job, "beforeWrite"> & {
  readonly commit: string;
  /** The branch on the remote. */
  readonly branch: string;
  /** That branch's present commit, or `undefined` if the push creates it. */
  readonly from: string | undefined;
  readonly signal: AbortSignal;
};

/** Runs the `pre-push` hook. Returns why the change did not land, or `undefined` if the push may go ahead. */
export function hookRefusal(
  worktrees: Worktrees,
  record: WorktreeRecord,
  upstream: Upstream,
  push: Push,
): Promise<LandResult | undefined> {
  const { git } = worktrees.tools;
  const runHook = async (): Promise<LandResult | undefined> => {
    const { command, parameters } = await prepareHook(git, record, upstream);
    const input = hookInput(record.branch, push);
    // The hook of Git LFS would upload files, which needs the credential. `Upstream.push` uploads them.
    const env = { GIT_LFS_SKIP_PUSH: "1" };
    try {
      await git.program(record.path, command, { input, env, parameters, signal: push.signal });
      return undefined;
    } catch (thrown) {
      if (!(thrown instanceof GitError)) throw thrown;
      return refusalOf(endOf(thrown.output, HOOK_OUTPUT_CHARACTERS));
    }
  };
  return worktrees.use(record, record, push.signal, () => worktrees.exclusively(record.path, runHook));
}

/** A Git that has hooks in its settings runs them itself. An older one has at most a file, and may lack `git hook`. */
async function prepareHook(git: Git, worktree: WorktreeRecord, { remote, pushUrl }: Upstream): Promise<HookCommand> {
  const hookArguments = [remote, withoutCredential(pushUrl)];
  if (!(await git.supportsConfiguredHooks()))
    return { command: shellScript(RUN_HOOK_FILE, gitProgram(), ...hookArguments), parameters: "" };
  await wrapHooks(git, worktree);
  const inputFile = join(ownGitDirectory(worktree.path), "cotal-pre-push-input");
  return {
    command: shellScript(RUN_ALL_HOOKS, gitProgram(), inputFile, ...hookArguments),
    parameters: wrappedHooksParameter(worktree.path),
  };
}

/** Git gives the hook a line `LOCAL_REF LOCAL_COMMIT REMOTE_REF REMOTE_COMMIT`. A new branch's commit is all zeros. */
function hookInput(localBranch: string, { commit, branch, from }: Push): string {
  const remoteCommit = from ?? "0".repeat(commit.length);
  return `refs/heads/${localBranch} ${commit} refs/heads/${branch} ${remoteCommit}\n`;
}

/** Throws if the hook lacks a program, because the coder cannot fix that. */
function refusalOf(output: string): LandResult {
  if (missingProgram(output) !== undefined) throw new GitError("the pre-push hook cannot run", output);
  return {
    landed: false,
    reason: "check-failed",
    hook: "pre-push",
    detail: `the pre-push hook refused the push:\n${output}`,
  };
}

/** Moves the remote's target forward. `moved` means that someone else pushed first. */
export async function pushTarget(
  worktrees: Worktrees,
  record: WorktreeRecord,
  upstream: Upstream,
  request: Omit<Push, "branch">,
): Promise<"done" | "moved" | LandResult> {
  const push = { ...request, branch: upstream.base };
  const refusal = await hookRefusal(worktrees, record, upstream, push);
  if (refusal !== undefined) return refusal;
  push.signal.throwIfAborted();
  const outcome = await pushAndConfirm(worktrees.tools.git, record.repository, upstream, push);
  // This updates the workspace's own checkout. The change has landed even if that fails.
  if (outcome === "done") await newestOf(worktrees.tools, record).catch(unlessGitFails);
  return outcome;
}

/** If Git reports a failure, the remote's branch shows what happened. */
async function pushAndConfirm(git: Git, repository: string, upstream: Upstream, push: Push): Promise<"done" | "moved"> {
  try {
    await upstream.push(push.commit, push.branch, undefined, push.beforeWrite);
    return "done";
  } catch (pushError) {
    const tip = await upstream.fetch().catch(unlessGitFails);
    const hasMoved = tip !== undefined && tip !== push.from;
    if (!hasMoved) throw pushError;
    // The push may have arrived, and only the server's answer been lost.
    return (await git.isAncestor(repository, push.commit, tip)) ? "done" : "moved";
  }
}
