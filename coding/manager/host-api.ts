/** The operations that coding tasks add to those of `services/manager/host-api.ts`. */
import { z } from "zod";
import * as workspace from "../contract/workspace.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { CommentArgs, IssuesArgs, RepositoryArgs } from "../contract/forge.ts";
import { LabelsArgs } from "../contract/labels.ts";
import { CommitStatusArgs, PullRequestArgs } from "../contract/review-run.ts";
import { RepositoriesArgs, ServedRepository } from "../contract/repositories.ts";
import { Run, Turn, WAITS } from "../../services/manager/host-api.ts";

const text = z.string();

export const noWorktreeError = ({ worktree, run }: workspace.WorktreeRef): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    `no running manager has a worktree named ${worktree}${run === undefined ? "" : ` of run ${run}`}`,
    "list them with cotal run worktree list",
  );

const Step = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("exec"), args: workspace.ExecArgs }),
  z.object({ kind: z.literal("diff"), args: workspace.DiffArgs }),
  z.object({ kind: z.literal("land"), args: workspace.LandArgs }),
  z.object({ kind: z.literal("feedback"), args: workspace.FeedbackArgs }),
  z.object({ kind: z.literal("repository"), args: RepositoryArgs }),
  z.object({ kind: z.literal("issues"), args: IssuesArgs }),
  z.object({ kind: z.literal("labels"), args: LabelsArgs }),
  z.object({ kind: z.literal("comment"), args: CommentArgs }),
  z.object({ kind: z.literal("try-tests"), args: workspace.TryTestsArgs }),
  z.object({ kind: z.literal("pull-request"), args: PullRequestArgs }),
  z.object({ kind: z.literal("commit-status"), args: CommitStatusArgs }),
]);

export type Step = z.infer<typeof Step>;

/** A group of runs, and the token of its present assignment. See `assignments/rows.ts`. */
export const Claim = z.object({ group: text, token: text });

export type Claim = z.infer<typeof Claim>;

/**
 * A job performs one step in a manager's workspace. Without `mayCreate`, the step's worktree must exist. `runActor` is
 * the caller, if that is a workflow run.
 */
export const JobRequest = z.object({
  owner: text,
  step: Step,
  mayCreate: z.boolean(),
  runActor: text.optional(),
  /** Present if the step's run can move. `wasSent` says that a former manager may have begun the step. */
  assignment: Claim.extend({ run: text, wasSent: z.boolean() }).optional(),
});

export type JobRequest = z.infer<typeof JobRequest>;

export const Job = z.object({ jobId: z.string().regex(/^[0-9a-f]{64}$/) });

export const JobOutcome = z.union([
  z.object({ state: z.literal("succeeded"), data: z.unknown() }),
  z.object({
    state: z.enum(["failed", "uncertain"]),
    error: z.object({ code: z.enum(ErrorCode), message: text, next: text.optional() }),
  }),
]);

export type JobOutcome = z.infer<typeof JobOutcome>;

const FORGE_STEPS = ["repository", "issues", "labels", "comment", "pull-request", "commit-status"] as const;

const isAboutForge = (step: Step): step is Extract<Step, { kind: (typeof FORGE_STEPS)[number] }> =>
  FORGE_STEPS.some((kind) => kind === step.kind);

export function worktreeOf(step: Step): workspace.WorktreeRef | undefined {
  if (isAboutForge(step)) return undefined;
  const { worktree, run } = step.kind === "land" || step.kind === "try-tests" ? step.args.change : step.args;
  return worktree === undefined ? undefined : { worktree, run };
}

export const WORKSPACE_OPERATIONS = {
  /** Throws if this manager cannot perform the step. `has-run`: it has agents or worktrees of the step's run, or a forge step's settings. */
  offerJob: [JobRequest, z.enum(["has-worktree", "has-run", "able"])],
  /** Both return `null` if the job has not ended yet. */
  job: [JobRequest.extend(Job.shape), JobOutcome.nullable(), WAITS],
  cancelJob: [Job, JobOutcome.nullable(), WAITS],
  /** Returns `null` if this manager does not have the worktree. */
  patch: [workspace.PatchArgs.extend({ owner: text }), workspace.PatchPart.nullable(), WAITS],
  progress: [workspace.ProgressArgs.extend({ owner: text }), workspace.WorktreeProgress, WAITS],
  repositories: [RepositoriesArgs, z.array(ServedRepository), WAITS],
  worktrees: [z.object({ owner: text, sizes: z.boolean().optional() }), z.array(workspace.WorktreeInfo)],
  removeWorktree: [workspace.WorktreeRef.extend({ owner: text }), workspace.RemovedWorktree, WAITS],
  /** Returns whether this manager has the worktree. */
  adoptWorktree: [workspace.AdoptArgs.extend({ owner: text }), z.boolean()],
  /** Throws if this manager lacks one of the personas or commands. */
  offerSlots: [
    Run.extend({ personas: z.array(text), commands: z.array(text), beside: text.optional() }),
    z.object({
      served: z.array(ServedRepository),
      /** Equal for managers that work on the same code. It `isConfigured` if that is `COTAL_MANAGER_REPOSITORY`. */
      source: text,
      isConfigured: z.boolean(),
      /** Whether it has slots or worktrees of the run, or worktrees of `beside`. */
      hasRun: z.boolean(),
      capacity: z.int(),
      freeSlots: z.int(),
      queued: z.int(),
    }),
  ],
  /** Returns whether this manager has the work and the agents of a run that can move, and with `needsSlots` its slots. */
  prepareRun: [Run.extend({ token: text, needsSlots: z.boolean() }), z.boolean(), WAITS],
  /** Returns whether the files in the agent's worktree have been stored. */
  saveTurn: [Turn.extend(Claim.shape), z.boolean(), WAITS],
} as const;

type WorkspaceOperations = typeof WORKSPACE_OPERATIONS;

declare module "../../services/manager/host-api.ts" {
  interface AddedOperations extends WorkspaceOperations {}
}
