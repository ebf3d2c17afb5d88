/** Pushes a worktree's commits past the repository's `pre-push` hook. */
import type { LandResult } from "../../../../shared/changes/contract/workspace.ts";
import { withoutCredential } from "../../../../shared/changes/forge/address.ts";
import { missingProgram } from "../evidence/check-output.ts";
import { GitError, gitCommand, unlessGitFails } from "../processes/git.ts";
import { endOf } from "../processes/output.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import { newestOf } from "./fetch.ts";
import type { Upstream } from "./upstream.ts";

const HOOK_OUTPUT_CHARACTERS = 6000;
const RUN_HOOK =
  'hook=$("$1" rev-parse --git-path hooks/pre-push) && shift && if [ -x "$hook" ]; then exec "$hook" "$@" >&2; fi';

/** `from` is the remote branch's present commit. */
type Push = {
  readonly commit: string;
  readonly branch: string;
  readonly from: string | undefined;
  readonly signal: AbortSignal;
};

/** A hook runs code that agents wrote, so it runs by itself: in the worktree and its sandbox, without a credential. */
export async function hookRefusal(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { remote, pushUrl }: Upstream,
  { commit, branch, from, signal }: Push,
): Promise<LandResult | undefined> {
  const input = `refs/heads/${record.branch} ${commit} refs/heads/${branch} ${from ?? "0".repeat(commit.length)}\n`;
  const command = ["sh", "-c", RUN_HOOK, "sh", gitCommand([], {})[0] ?? "git", remote, withoutCredential(pushUrl)];
  return worktrees.use(record, record, signal, async ({ path }) => {
    try {
      await worktrees.tools.git.program(path, command, { input, signal, env: { GIT_LFS_SKIP_PUSH: "1" } });
      return undefined;
    } catch (thrown) {
      if (!(thrown instanceof GitError)) throw thrown;
      const output = endOf(thrown.output, HOOK_OUTPUT_CHARACTERS);
      if (missingProgram(output) !== undefined) throw new GitError("the pre-push hook cannot run", output);
      return {
        landed: false,
        reason: "check-failed",
        hook: "pre-push",
        detail: `the pre-push hook refused the push:\n${output}`,
      };
    }
  });
}

/** Moves the remote's target forward. `moved` means that someone else pushed first. */
export async function pushTarget(
  worktrees: Worktrees,
  record: WorktreeRecord,
  upstream: Upstream,
  push: Omit<Push, "branch">,
): Promise<"done" | "moved" | LandResult> {
  const refused = await hookRefusal(worktrees, record, upstream, { ...push, branch: upstream.base });
  if (refused !== undefined) return refused;
  push.signal.throwIfAborted();
  try {
    await upstream.push(push.commit, upstream.base);
  } catch (thrown) {
    const tip = await upstream.fetch().catch(unlessGitFails);
    if (tip === undefined || tip === push.from) throw thrown;
    // Only the answer may have been lost.
    if (!(await worktrees.tools.git.isAncestor(record.repository, push.commit, tip))) return "moved";
  }
  await newestOf(worktrees.tools, record).catch(unlessGitFails);
  return "done";
}
