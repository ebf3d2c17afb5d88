/** Checks the Git checkout that `cotal do` starts from. It changes nothing there. */
import { resolve } from "node:path";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { queryGit, runGit, whyGitRefuses } from "../../../cli/core/git.ts";

/** Cotal reads these from the checkout, so they take effect without being committed. */
const READ_FROM_CHECKOUT = [".cotal", "cotal.yaml", ".worktreeinclude", "do.js", "review.js"];

const git = (cwd: string, ...args: string[]): string => queryGit(cwd, ...args) ?? "";

export const rootOfCheckout = (directory: string): string =>
  git(directory, "rev-parse", "--show-toplevel") || directory;

/** Returns those of the `paths` that Git ignores. */
export function ignoredAmong(directory: string, paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  return runGit(directory, ["check-ignore", "-z", "--stdin"], { input: paths.join("\0") }).stdout.split("\0");
}

/** Returns the branch on which a change would land. */
export function requireBranch(directory: string): string {
  const refuse = (problem: string, next: string): Error =>
    notExecuted(ErrorCode.FailedPrecondition, `cannot work in ${resolve(directory)}: ${problem}`, next);
  if (git(directory, "rev-parse", "--verify", "--quiet", "HEAD") === "") {
    const reason = whyGitRefuses(directory);
    if (reason !== undefined) throw refuse(reason, "fix that, and try again");
    throw refuse("git finds no repository with a commit there", "run git init if necessary, and commit your files");
  }
  const branch = git(directory, "branch", "--show-current");
  if (branch === "") throw refuse("no branch is checked out", "switch to the branch on which the change should land");
  return branch;
}

/** Warns before the work starts of what would surprise the user at its end. */
export function warnOfCheckout(out: Output, directory: string): void {
  // Git would run in each submodule, whose settings an agent may have written.
  const excluded = READ_FROM_CHECKOUT.map((path) => `:!${path}`);
  if (git(directory, "status", "--porcelain", "--ignore-submodules=dirty", "--", ".", ...excluded) !== "")
    warn(out, "the agents and the tests do not see your uncommitted changes", "commit them if the task needs them");
  if (git(directory, "var", "GIT_AUTHOR_IDENT") === "")
    warn(
      out,
      "Git has no identity, so the author will be Cotal <agent@cotal.invalid>",
      "set user.name and user.email with git config",
    );
}
