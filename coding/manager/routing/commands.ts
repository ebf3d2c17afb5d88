/**
 * The commands that use a workspace. Like the handlers in `goals.ts`, those of `exec`, `diff` and `land` keep no state:
 * they assign the goal to a manager as a job, and ask that manager until the job has an outcome.
 *
 * Invariants
 * 1. A goal is assigned to one manager, and so is each worktree of a run. Only a move changes that: see `../assignments`.
 * 2. A managed agent, or a run that one started, cannot land changes, use the forge, remove worktrees or use those of
 *    other runs.
 */
import { isCode } from "../../../shared/core/broker/errors.ts";
import {
  type AdoptArgs,
  Change,
  ExecResult,
  LandResult,
  type ProgressArgs,
  WORKSPACE_CLUSTER,
  type WorktreeProgress,
} from "../../contract/workspace.ts";
import { CommentAnswer, Feedback, IssuesAnswer, RepositoryInfo } from "../../contract/forge.ts";
import { LabelsAnswer } from "../../contract/labels.ts";
import { TestTrials } from "../../contract/review.ts";
import { PullRequestInfo } from "../../contract/review-run.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import { UncertainOutcome } from "../../../shared/actions/contract/goal.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import { type ActionContext, type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { agentError, isTransient } from "../../../services/manager/errors.ts";
import type { HostResult } from "../../../services/manager/host-api.ts";
import { refuseExecution } from "../../../services/manager/no-execution.ts";
import { assertReviewer } from "../../../services/manager/routing/access.ts";
import { CANCEL_MS, REMOTE_SILENCE_MS, poll } from "../../../services/manager/routing/goals.ts";
import {
  type Placed,
  place,
  placeAttempt,
  placedWorktree,
  readPlacement,
} from "../../../services/manager/routing/placement.ts";
import { removedRemote, resolveManager } from "../../../services/manager/routing/remotes.ts";
import { assertOneRepository, managersOfRepository, managersOfRun, useRepository } from "./repositories.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { missingHolders, moveTasks } from "../assignments/move.ts";
import { reserve } from "../assignments/reserve.ts";
import {
  assignmentOfStep,
  assignmentOfWorktree,
  canMove,
  onAssignedManager,
  namesManager,
  reservedManager,
} from "../assignments/routes.ts";
import type { Assignment } from "../assignments/rows.ts";
import { strandedWaits } from "../assignments/watch.ts";
import { noWorktreeError, type JobOutcome, type JobRequest, type Step, worktreeOf } from "../host-api.ts";
import { assertMayWatch, assertNotAgent, gatherProgress, listWorktrees, relevant } from "./reads.ts";
import type { TaskRouting } from "./context.ts";

const PREFERENCE: readonly HostResult<"offerJob">[] = ["has-worktree", "has-run", "able"];

export function workspaceHandlers(context: TaskRouting): HandlerTable {
  const { fleet } = context;
  return handlersOf(WORKSPACE_CLUSTER, {
    exec: async (args, action) => ExecResult.parse(await perform(context, { kind: "exec", args }, action)),
    diff: async (args, action) => Change.parse(await perform(context, { kind: "diff", args }, action)),
    land: async (args, action) => LandResult.parse(await perform(context, { kind: "land", args }, action)),
    repository: async (args, action) =>
      RepositoryInfo.parse(await perform(context, { kind: "repository", args }, action)),
    feedback: async (args, action) => Feedback.parse(await perform(context, { kind: "feedback", args }, action)),
    issues: async (args, action) => IssuesAnswer.parse(await perform(context, { kind: "issues", args }, action)),
    labels: async (args, action) => LabelsAnswer.parse(await perform(context, { kind: "labels", args }, action)),
    comment: async (args, action) => CommentAnswer.parse(await perform(context, { kind: "comment", args }, action)),
    "use-repository": async (args, action) => {
      await assertNotAgent(context, action.caller, "choose a repository");
      await action.waitFor(useRepository(context, args, action));
      return {};
    },
    repositories: async (args, { caller }) => {
      await assertNotAgent(context, caller, "list the repositories");
      const { answers, failures } = await fleet.gather("repositories", args, caller.principal);
      return {
        repositories: answers.flatMap(({ result }) => result),
        unreachable: failures.map(({ manager }) => manager),
      };
    },
    "try-tests": async (args, action) => TestTrials.parse(await perform(context, { kind: "try-tests", args }, action)),
    "pull-request": async (args, action) =>
      PullRequestInfo.parse(await perform(context, { kind: "pull-request", args }, action)),
    "commit-status": async (args, action) => {
      await perform(context, { kind: "commit-status", args }, action);
      return {};
    },
    patch: async (args, { caller }) => {
      await assertNotAgent(context, caller, "read the diff of a worktree");
      const owner = (args.change.run === undefined ? undefined : args.owner) ?? caller.principal.owner;
      if (owner !== caller.principal.owner) await assertReviewer(context, caller);
      const { answers, failures } = await fleet.gather("patch", { ...args, owner }, { owner });
      const part = answers.find(({ result }) => result !== null)?.result ?? undefined;
      if (part === undefined) throw relevant(failures)[0]?.error ?? noWorktreeError(args.change);
      return part;
    },
    progress: (args, { caller }) => readProgress(context, caller, args),
    reserve: (args, action) => action.waitFor(reserve(context, args, action)),
    "move-tasks": ({ manager }, { caller }) => moveTasks(context, caller, manager),
    worktrees: ({ sizes }, { caller }) =>
      listWorktrees(context, caller, sizes, (answering) => missingHolders(context, caller.principal.owner, answering)),
    "worktree-remove": async (ref, { caller }) => {
      await assertNotAgent(context, caller, "remove a worktree");
      const { owner } = caller.principal;
      const only = (await assignmentOfWorktree(context, caller, ref))?.location.manager;
      const { answers, failures } = await fleet.gather("worktrees", { owner, sizes: false }, { owner, only });
      const holders = answers.filter(({ result }) =>
        result.some((each) => each.worktree === ref.worktree && each.run === ref.run),
      );
      const [holder] = holders;
      if (holder === undefined) throw relevant(failures)[0]?.error ?? noWorktreeError(ref);
      if (holders.length === 1) return fleet.call(holder.manager, "removeWorktree", { ...ref, owner });
      const message = `${holders.length} managers have a worktree named ${ref.worktree}`;
      throw notExecuted(ErrorCode.FailedPrecondition, message, "stop the managers whose worktree you want to keep");
    },
    "worktree-adopt": (ref, { caller }) => adopt(context, caller, ref),
  });
}

async function readProgress(context: TaskRouting, caller: Caller, args: ProgressArgs): Promise<WorktreeProgress> {
  await assertMayWatch(context, caller);
  const { owner } = caller.principal;
  const assignment = await context.state.assignments.ofRun(owner, args.run);
  // A request to a frozen manager would take longer than the caller waits.
  if (assignment !== undefined && args.diffOf === undefined && context.silentSince.has(assignment.location.manager))
    return { tests: [], waits: await strandedWaits(context, owner, assignment.group) };
  return gatherProgress(context, caller, args, canMove(assignment) ? assignment.location.manager : undefined);
}

/** The fork joins the group of the original run, so that they move together. */
async function adoptMovable(context: TaskRouting, original: Assignment, ref: AdoptArgs): Promise<void> {
  const { v, owner, group, agents, personas, commands, location } = original;
  await context.state.assignments.create({
    v,
    run: ref.fork,
    owner,
    group,
    agents,
    personas,
    commands,
    since: Date.now(),
  });
  const isAdopted = await onAssignedManager(context, original, "without-slots", () =>
    context.fleet.call(location.manager, "adoptWorktree", { ...ref, owner }),
  );
  if (isAdopted === undefined) throw notExecuted(ErrorCode.Unavailable, "the worktree is moving to another manager");
  if (!isAdopted) throw noWorktreeError(ref);
}

async function adopt(context: TaskRouting, caller: Caller, ref: AdoptArgs): Promise<Record<string, never>> {
  const { owner, actor } = caller.principal;
  if (runActor(ref.fork) !== actor)
    throw notExecuted(ErrorCode.PermissionDenied, "only a workflow run can adopt a worktree, and only for itself");
  await assertNotAgent(context, caller, "use the worktree of another run");
  const placed = placedWorktree(caller, ref.worktree);
  if ((await readPlacement(context, placed)) !== undefined) return {};
  const original = await assignmentOfWorktree(context, caller, ref);
  if (original !== undefined) return adoptMovable(context, original, ref).then(() => ({}));
  const { answers, failures } = await context.fleet.gather("adoptWorktree", { ...ref, owner }, { owner });
  const holder = answers.find(({ result }) => result);
  if (holder === undefined) throw relevant(failures)[0]?.error ?? noWorktreeError(ref);
  await place(context, placed, holder.manager);
  return {};
}

async function perform(context: TaskRouting, step: Step, action: ActionContext): Promise<unknown> {
  const { caller, goalId, seq, signal } = action;
  const { principal, uid } = caller;
  const run = worktreeOf(step)?.run;
  const isOwnRun = run !== undefined && runActor(run) === principal.actor;
  const isForAgents = step.kind === "exec" || step.kind === "diff" || step.kind === "try-tests";
  const request: JobRequest = {
    owner: principal.owner,
    step,
    mayCreate: isForAgents && (run === undefined || isOwnRun),
    ...(isRunActor(principal.actor) && { runActor: principal.actor }),
  };
  const goal: Placed = { caller: { principal, uid }, goalId, gen: seq };
  const jobId = digestHex(canonicalDigest([uid, goalId, seq]));
  const authorise = async (): Promise<void> => {
    if (!isForAgents) await assertNotAgent(context, caller, step.kind === "land" ? "land a change" : "use the forge");
    else if (!request.mayCreate) await assertNotAgent(context, caller, "use the worktree of another run");
  };
  const assign = async (): Promise<string> => {
    await authorise();
    const placed = isOwnRun ? placedWorktree(caller, worktreeOf(step)?.worktree ?? "") : undefined;
    const followsRun = (isOwnRun || step.kind === "repository" || step.kind === "pull-request") && !namesManager(step);
    const chosen =
      (placed && (await readPlacement(context, placed))) ??
      (followsRun ? await reservedManager(context, caller) : undefined) ??
      (await chooseManager(context, request, action));
    return place(context, goal, placed === undefined ? chosen : await place(context, placed, chosen));
  };
  // A run can return to a manager, which must not answer with an outcome from before it left.
  const jobIdAt = ({ location }: Assignment): string => digestHex(canonicalDigest([jobId, location.token]));
  const attemptWithRun = async (assignment: Assignment): Promise<JobOutcome | undefined> => {
    const { manager, token } = assignment.location;
    if ((await readPlacement(context, goal)) === undefined) await authorise();
    const wasSent = (await placeAttempt(context, goal, manager, token)) !== token;
    const job = {
      ...request,
      jobId: jobIdAt(assignment),
      assignment: { run: assignment.run, group: assignment.group, token, wasSent },
    };
    const slots = step.kind === "diff" && isOwnRun ? "with-slots" : "without-slots";
    return onAssignedManager(context, assignment, slots, async () => {
      signal.throwIfAborted();
      return (await context.fleet.call(manager, "job", job)) ?? undefined;
    });
  };
  const attempt = async (): Promise<JobOutcome | undefined> => {
    const assignment = await assignmentOfStep(context, caller, step);
    if (assignment !== undefined) return attemptWithRun(assignment);
    const manager = (await readPlacement(context, goal)) ?? (await assign());
    await assertNotRemoved(context, manager);
    signal.throwIfAborted();
    return (await context.fleet.call(manager, "job", { ...request, jobId })) ?? undefined;
  };
  const cancel = async (): Promise<JobOutcome | "unassigned" | undefined> => {
    const manager = await readPlacement(context, goal);
    if (manager === undefined) return "unassigned";
    const assignment = await assignmentOfStep(context, caller, step);
    const job = { jobId: assignment === undefined ? jobId : jobIdAt(assignment) };
    return (await context.fleet.call(assignment?.location.manager ?? manager, "cancelJob", job)) ?? undefined;
  };
  const outcome = await action.waitFor(poll(attempt, Infinity, signal)).catch(async (thrown: unknown) => {
    // An abort with `unavailable` means that another manager continues the goal, so the job must keep running.
    if (!signal.aborted || isCode(signal.reason, ErrorCode.Unavailable)) throw thrown;
    const ended = await poll(cancel, Date.now() + CANCEL_MS, context.closing);
    // The job may have finished before the cancellation reached it.
    if (typeof ended === "object") return ended;
    throw ended === undefined ? new UncertainOutcome("the step's manager did not confirm its cancellation") : thrown;
  });
  if (outcome?.state === "succeeded") return outcome.data;
  const { code = ErrorCode.Internal, message = "the step has no outcome", next } = outcome?.error ?? {};
  const advice = next === undefined ? {} : { next };
  throw outcome?.state === "uncertain" ? new UncertainOutcome(message, advice) : new CotalError(code, message, advice);
}

/** A step waits for a manager that is down, but a remote manager that has been removed never returns. */
async function assertNotRemoved(context: TaskRouting, manager: string): Promise<void> {
  const remote = await removedRemote(context, manager);
  if (remote === undefined) return;
  throw new UncertainOutcome(`the manager ${remote.name} was removed before it reported the outcome of this step`);
}

/** Returns the managers that a step is limited to, if it is. */
async function eligibleManagers(context: TaskRouting, { args }: Step, caller: Caller): Promise<string[] | undefined> {
  const { owner } = caller.principal;
  if ("on" in args && args.on !== undefined) return [await resolveManager(context, owner, args.on)];
  if ("repository" in args && args.repository !== undefined)
    return managersOfRepository(context, owner, args.repository);
  return managersOfRun(context, caller);
}

async function chooseManager(
  context: TaskRouting,
  request: JobRequest,
  { acceptedAt, caller }: ActionContext,
): Promise<string> {
  const { owner, step } = request;
  const only = await eligibleManagers(context, step, caller);
  const { answers, failures } = await context.fleet.gather("offerJob", request, { owner, only });
  const [best] = answers.toSorted((a, b) => PREFERENCE.indexOf(a.result) - PREFERENCE.indexOf(b.result));
  if (best?.result === "has-worktree") return best.manager;
  const errors = relevant(failures).map(({ error }) => error);
  // A manager that is too old for the step's arguments may be the one with the worktree.
  const tooOld = errors.find(({ code }) => code === ErrorCode.ContractMismatch);
  if (tooOld !== undefined) throw tooOld;
  const silent = errors.find(isTransient);
  // A manager that timed out may only be slow, so throw its transient error to make `poll` ask again.
  if (silent?.outcome === Outcome.Unknown && Date.now() < acceptedAt + REMOTE_SILENCE_MS) throw silent;
  const equals = answers.filter(({ result }) => result === best?.result).map(({ manager }) => manager);
  if (only === undefined) await assertOneRepository(context, owner, equals);
  if (best !== undefined) return best.manager;
  // A run has time to wait for one of the space's own managers.
  for (const { manager, error } of request.runActor === undefined ? [] : failures) {
    const isTimeout = isTransient(error) && error.outcome === Outcome.Unknown;
    if (isTimeout && (await context.state.remote(manager)) === undefined) throw error;
  }
  const specific = errors.find((error) => error.code !== ErrorCode.NotFound && !isTransient(error));
  if (specific !== undefined || silent === undefined) throw specific ?? errors[0] ?? refuseExecution();
  const message = `no reachable manager can perform this step, and ${silent.message}`;
  throw agentError("down", { code: ErrorCode.Unavailable, message, next: "check cotal doctor" });
}
