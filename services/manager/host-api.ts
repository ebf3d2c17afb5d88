/**
 * The operations that one manager performs on its own agents and workspace, for itself or for another manager. They check no
 * permissions: the manager that received the client's request has done that.
 *
 * Operations that wait return after `WAIT_MS` at the latest, and are safe to repeat.
 */
import { z } from "zod";
import { CommentArgs, IssuesArgs, RepositoryArgs } from "../../shared/changes/contract/forge.ts";
import { LabelsArgs } from "../../shared/changes/contract/labels.ts";
import { RepositoriesArgs, ServedRepository } from "../../shared/changes/contract/repositories.ts";
import { SteerAnswer, SteerArgs } from "../../shared/agents/contract/activity.ts";
import * as shape from "../../shared/agents/contract/manager-shapes.ts";
import * as workspace from "../../shared/changes/contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { SpawnGoal } from "../../shared/agents/rows.ts";
import { AttachAnswer } from "../../shared/agents/contract/attach.ts";
import { HandleHolder } from "../../shared/delegation/contract/handles.ts";
import { MAX_TRANSCRIPT_BYTES, TransferRef } from "../../shared/agents/contract/transfer.ts";
import { AGENT_COMMANDS, type AgentCommand } from "../../shared/agents/contract/manager.ts";
import { CommitStatusArgs, PullRequestArgs } from "../../shared/changes/contract/review-run.ts";
import { UploadArgs } from "../../shared/agents/contract/uploads.ts";
import { AgentEraseAnswer } from "../../shared/spaces/contract/erasure.ts";
import { EraseSelection } from "./runner/erase/selection.ts";
import { AgentRegrantArgs } from "../../shared/identity/contract/managed-identities.ts";

export const WAIT_MS = 5000;

const text = z.string();
/** `agentId` is the manager's ID for an agent, derived from its spawn goal. It is not the lifecycle UID. */
const Agent = z.object({ agentId: text });
const Turn = Agent.extend({ turnId: text });

const AgentPermissions = AgentRegrantArgs.omit({ owner: true, actor: true, secretDigest: true });

const Found = Agent.extend({ info: shape.AgentInfo });
export type Found = z.infer<typeof Found>;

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
const Claim = z.object({ group: text, token: text });
export type Claim = z.infer<typeof Claim>;
const Run = z.object({ owner: text, run: text });
/** `since` is when the run first asked. */
const SlotRequest = Run.extend({ agents: z.int(), since: z.number() });
export type SlotRequest = z.infer<typeof SlotRequest>;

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
const Job = z.object({ jobId: z.string().regex(/^[0-9a-f]{64}$/) });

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

/** Marks an operation that may wait for up to `WAIT_MS` before it returns. */
const WAITS = "waits";

/** The operations of the commands that the contract marks `onAgent`. They take `agentId` in place of `agent`. */
const AGENT_OPERATIONS = Object.fromEntries(
  AGENT_COMMANDS.map(({ name, input, output, effect }) => {
    const { agent: _, ...fields } = input.shape;
    return [name, [Agent.extend(fields), output, effect === "write" ? WAITS : undefined]];
  }),
) as unknown as {
  [C in AgentCommand as C["name"]]: [z.ZodType<Omit<z.infer<C["input"]>, "agent"> & { agentId: string }>, C["output"]];
};

/** Returns `null` if the turn has not ended after `waitMs`. */
const TURN = [
  Turn.extend({
    ...shape.AskArgs.pick({
      prompt: true,
      schema: true,
      jsonSchema: true,
      attempts: true,
      files: true,
      once: true,
    }).partial().shape,
    from: text,
    traceparent: text.optional(),
    waitMs: z.number().max(WAIT_MS),
  }),
  z.union([shape.TurnResult, shape.AskResult]).nullable(),
  WAITS,
] as const;

/** The argument and result schemas of each operation. `by` says who asked for it. */
const OPERATIONS = {
  /**
   * Asks whether this manager could take a spawn, and throws if it cannot run the persona. `hasRun` says whether it has
   * other agents of the same workflow run.
   */
  /** Only managers of the previous release read `sandbox`. Without it, they refuse to place a sandboxed agent here. */
  offer: [SpawnGoal, z.object({ freeSlots: z.number(), hasRun: z.boolean(), sandbox: z.boolean().optional() })],
  /** `declined` means that this manager is full, or that another one has claimed the goal. */
  launch: [SpawnGoal, z.union([z.enum(["declined", "starting"]), shape.AgentInfo]), WAITS],
  /** Finds an agent by `uid` if it is given, and otherwise by `agentId`. */
  find: [Agent.extend({ uid: text.optional() }), Found.nullable()],
  list: [shape.PsArgs.omit({ allOwners: true }).extend({ owner: text.optional() }), z.array(shape.AgentInfo)],
  control: [Agent.extend({ action: shape.ControlAction, by: text }), shape.AgentInfo, WAITS],
  /** Returns the version of the agent's persona as it is now, and the permissions that it asks for. Changes nothing. */
  planUpdate: [Agent, z.object({ version: text, permissions: z.object(AgentPermissions.shape) })],
  /** Throws `conflict` if the persona no longer has this `version`. */
  update: [Agent.extend({ version: text, by: text }), shape.AgentInfo, WAITS],
  steer: [Agent.extend({ ...SteerArgs.omit({ agent: true }).shape, from: text }), SteerAnswer, WAITS],
  despawn: [Agent.extend({ by: text, reason: text }), shape.AgentInfo, WAITS],
  drain: [Agent.extend({ by: text, reason: text, drainMs: z.int().min(0) }), shape.AgentInfo, WAITS],
  turn: TURN,
  /** The same as `turn`. Managers of the previous release send these two names during a rolling upgrade. */
  turnWithFiles: TURN,
  turnWithJsonSchema: TURN,
  /** Returns whether the file is complete. */
  upload: [UploadArgs.extend({ owner: shape.AgentInfo.shape.owner }), z.boolean()],
  attach: [Agent.extend({ holder: HandleHolder, userKey: text }), AttachAnswer, WAITS],
  /** Stores a piece of a transferred transcript, if one is given. Returns whether the transcript is complete. */
  stage: [
    z.object({
      owner: shape.AgentInfo.shape.owner,
      hex: TransferRef.shape.hex,
      piece: z
        .object({ offset: z.int().min(0).max(MAX_TRANSCRIPT_BYTES), base64: text, isLast: z.boolean() })
        .optional(),
    }),
    z.boolean(),
  ],
  erase: [EraseSelection, AgentEraseAnswer, WAITS],
  cancelTurn: [Turn, z.null()],
  "turn-yield": [Agent.extend(shape.TurnYieldArgs.shape), shape.TurnYieldAnswer, WAITS],
  personas: [z.object({ owner: text, name: text.optional() }), z.array(shape.PersonaInfo)],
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
  /** Returns false if the run is queued instead. */
  reserveSlots: [SlotRequest, z.boolean()],
  /** Queues a run's spawn. `ahead` counts those before it. `never` means that only the run itself could free a slot. */
  queueSpawn: [
    z.object({ goal: SpawnGoal, since: z.number() }),
    z.object({ slot: z.enum(["free", "later", "never"]), ahead: z.int() }),
  ],
  dequeueSpawn: [z.object({ run: text, name: text }), z.null()],
  releaseSlots: [Run.pick({ run: true }), z.null()],
  /** Returns whether this manager has the work and the agents of a run that can move, and with `needsSlots` its slots. */
  prepareRun: [Run.extend({ token: text, needsSlots: z.boolean() }), z.boolean(), WAITS],
  /** Returns whether the files in the agent's worktree have been stored. */
  saveTurn: [Turn.extend(Claim.shape), z.boolean(), WAITS],
  status: [z.null(), shape.ManagerInfo],
  ...AGENT_OPERATIONS,
} as const;

export type Operation = keyof typeof OPERATIONS;
export type HostArgs<N extends Operation> = z.infer<(typeof OPERATIONS)[N][0]>;
export type HostResult<N extends Operation> = z.infer<(typeof OPERATIONS)[N][1]>;
export type HostApi = { readonly [N in Operation]: (args: HostArgs<N>) => Promise<HostResult<N>> | HostResult<N> };

export const OPERATION_NAMES = Object.keys(OPERATIONS) as Operation[];

export const mayWait = (name: Operation): boolean => (OPERATIONS[name] as readonly unknown[]).includes(WAITS);

/** Validates a request from another manager (the `peer` command) and passes it to `run`. */
export async function runHostOperation(
  run: <N extends Operation>(name: N, args: HostArgs<N>) => unknown,
  { operation, args }: z.infer<typeof shape.PeerArgs>,
): Promise<z.infer<typeof shape.PeerAnswer>> {
  const name = OPERATION_NAMES.find((known) => known === operation);
  if (name === undefined) throw notExecuted(ErrorCode.Unimplemented, "unknown operation", "upgrade this manager");
  return { result: await run(name, OPERATIONS[name][0].parse(args)) };
}

export const parseHostResult = <N extends Operation>(name: N, result: unknown): HostResult<N> =>
  OPERATIONS[name][1].parse(result) as HostResult<N>;
