/** `cotal/agents` with the methods and types of coding tasks. */
import { type AgentControl, agentControlOf } from "../../shared/agents/client/agents.ts";
import type { Transport } from "../../shared/agents/client/manager-calls.ts";
import { type WorkspaceControl, workspaceControlOf } from "./workspace.ts";

export type {
  Change,
  ChangeRef,
  DiffArgs,
  ExecArgs,
  ExecResult,
  FeedbackArgs,
  LandArgs,
  LandResult,
  ProgressArgs,
  RemovedWorktree,
  TryTestsArgs,
  WorktreeInfo,
  WorktreeProgress,
  WorktreeRef,
  WorktreesAnswer,
} from "../contract/workspace.ts";
export type {
  ChangeFinding,
  CheckReads,
  CheckRun,
  CheckStatus,
  Evidence,
  HookRefusal,
  TestEvidence,
} from "../contract/evidence.ts";
export type { AddedFile, ReviewFinding, TestTrial, TestTrials, Verdict } from "../contract/review.ts";
export type { CommitStatusArgs, PullRequestArgs, PullRequestInfo } from "../contract/review-run.ts";
export type {
  CommentAnswer,
  CommentArgs,
  Feedback,
  IssuesAnswer,
  IssuesArgs,
  RepositoryArgs,
  RepositoryInfo,
} from "../contract/forge.ts";
export type { RepositoriesAnswer, RepositoriesArgs, ServedRepository } from "../contract/repositories.ts";
export type { RepositoryIdentity } from "../../shared/workflows/contract/forge-events.ts";
export type { AddedLabel, LabelsAnswer, LabelsArgs } from "../contract/labels.ts";

/** Starts and controls your agents on all managers of a space. Requires the capability `spawn`. */
export type Agents = AgentControl & WorkspaceControl;

/**
 * Returns the API for managed agents, acting as the session's actor.
 * @see docs/teams/teams.md#use-the-sdk
 */
export function agentsOf(session: Transport): Agents {
  return { ...agentControlOf(session), ...workspaceControlOf(session) };
}
