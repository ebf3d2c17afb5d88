/** The client of the `manager` commands that work on worktrees, changes and forges. */
import {
  type AgentGoalOptions,
  type Transport,
  checked,
  managerCalls,
} from "../../shared/agents/client/manager-calls.ts";
import * as forge from "../contract/forge.ts";
import { LabelsAnswer, LabelsArgs } from "../contract/labels.ts";
import { RepositoriesAnswer, RepositoriesArgs } from "../contract/repositories.ts";
import { CommitStatusArgs, PullRequestArgs, PullRequestInfo } from "../contract/review-run.ts";
import * as review from "../contract/review.ts";
import * as workspace from "../contract/workspace.ts";

/** The methods that work in a manager's workspace and on its forge. */
export type WorkspaceControl = {
  /** Runs a command of `cotal.yaml`. If it is interrupted and not `repeatable`, the error's outcome is `unknown`. */
  readonly exec: (args: workspace.ExecArgs, options?: AgentGoalOptions) => Promise<workspace.ExecResult>;
  /** Commits what is uncommitted in a worktree, and describes all its work that has not landed. */
  readonly diff: (args: workspace.DiffArgs, options?: AgentGoalOptions) => Promise<workspace.Change>;
  /**
   * Yields the unified diff of a result of `diff`, in parts. Binary files are only named. For the change of someone
   * else's run, pass its `owner` token. That needs the capability `review`.
   */
  readonly patch: (change: workspace.ChangeRef, owner?: string) => AsyncIterable<string>;
  /** Reads the output of the tests that are running in a run's worktrees, and the work so far. It changes nothing. */
  readonly progress: (args: workspace.ProgressArgs) => Promise<workspace.WorktreeProgress>;
  /** Lands a result of `diff`, once, on the branch that its worktree started from. */
  readonly land: (args: workspace.LandArgs, options?: AgentGoalOptions) => Promise<workspace.LandResult>;
  /** Says where the manager would push a change. Throws if it could not push it, or open or follow its pull request. */
  readonly repository: (args: forge.RepositoryArgs, options?: AgentGoalOptions) => Promise<forge.RepositoryInfo>;
  /** Lists the repositories that the running managers work on. */
  readonly repositories: (args?: RepositoriesArgs) => Promise<RepositoriesAnswer>;
  /** Waits until a worktree's pull request has a new failed check, conflict or comment, or is merged or closed. */
  readonly feedback: (args: workspace.FeedbackArgs, options?: AgentGoalOptions) => Promise<forge.Feedback>;
  /** Lists the open issues of the workspace's repository that have a label. */
  readonly issues: (args: forge.IssuesArgs, options?: AgentGoalOptions) => Promise<forge.IssuesAnswer>;
  /** Says who gave the repository's open issues some labels, and when. */
  readonly labels: (args: LabelsArgs, options?: AgentGoalOptions) => Promise<LabelsAnswer>;
  /** Creates or edits a comment on an issue or pull request of the workspace's repository. */
  readonly comment: (args: forge.CommentArgs, options?: AgentGoalOptions) => Promise<forge.CommentAnswer>;
  /** Runs tests that are not part of a change on that change, in a temporary checkout. */
  readonly tryTests: (args: workspace.TryTestsArgs, options?: AgentGoalOptions) => Promise<review.TestTrials>;
  /** Fetches the commits of a pull request into the workspace's repository, and describes it. */
  readonly pullRequest: (args: PullRequestArgs, options?: AgentGoalOptions) => Promise<PullRequestInfo>;
  /** Sets a status on a commit of the workspace's repository, which its forge shows among the commit's checks. */
  readonly commitStatus: (args: CommitStatusArgs, options?: AgentGoalOptions) => Promise<void>;
  /**
   * Lists the worktrees that you, your agents and your runs have created, and whose branches still exist. With
   * `sizes: false`, it does not wait for their directories to be measured.
   */
  readonly worktrees: (args?: { readonly sizes?: boolean }) => Promise<workspace.WorktreesAnswer>;
  /** Deletes a worktree that is not in use, with its branch and any work that has not landed. */
  readonly removeWorktree: (worktree: workspace.WorktreeRef) => Promise<workspace.RemovedWorktree>;
};

export function workspaceControlOf(session: Transport): WorkspaceControl {
  const { request, runAction } = managerCalls(session, workspace.WORKSPACE_CLUSTER);
  return {
    exec: async (args, options) =>
      workspace.ExecResult.parse(await runAction("exec", checked(workspace.ExecArgs, args), options)),
    diff: async (args, options) =>
      workspace.Change.parse(await runAction("diff", checked(workspace.DiffArgs, args), options)),
    land: async (args, options) =>
      workspace.LandResult.parse(await runAction("land", checked(workspace.LandArgs, args), options)),
    repository: async (args, options) =>
      forge.RepositoryInfo.parse(await runAction("repository", checked(forge.RepositoryArgs, args), options)),
    repositories: async (args = {}) => request("repositories", checked(RepositoriesArgs, args), RepositoriesAnswer),
    feedback: async (args, options) =>
      forge.Feedback.parse(await runAction("feedback", checked(workspace.FeedbackArgs, args), options)),
    issues: async (args, options) =>
      forge.IssuesAnswer.parse(await runAction("issues", checked(forge.IssuesArgs, args), options)),
    labels: async (args, options) => LabelsAnswer.parse(await runAction("labels", checked(LabelsArgs, args), options)),
    comment: async (args, options) =>
      forge.CommentAnswer.parse(await runAction("comment", checked(forge.CommentArgs, args), options)),
    tryTests: async (args, options) =>
      review.TestTrials.parse(await runAction("try-tests", checked(workspace.TryTestsArgs, args), options)),
    pullRequest: async (args, options) =>
      PullRequestInfo.parse(await runAction("pull-request", checked(PullRequestArgs, args), options)),
    commitStatus: async (args, options) => {
      await runAction("commit-status", checked(CommitStatusArgs, args), options);
    },
    async *patch(change, owner) {
      let offset: number | undefined = 0;
      while (offset !== undefined) {
        const args: workspace.PatchArgs = checked(workspace.PatchArgs, { change, offset, owner });
        const { text, next } = await request("patch", args, workspace.PatchPart);
        yield text;
        offset = next;
      }
    },
    progress: async (args) => request("progress", checked(workspace.ProgressArgs, args), workspace.WorktreeProgress),
    worktrees: async (args = {}) =>
      request("worktrees", checked(workspace.WorktreesArgs, args), workspace.WorktreesAnswer),
    removeWorktree: async ({ worktree, run }) =>
      request("worktree-remove", checked(workspace.WorktreeRef, { worktree, run }), workspace.RemovedWorktree),
  };
}
