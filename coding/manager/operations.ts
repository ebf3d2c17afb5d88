/** Implements the operations of `../../services/manager/host-api.ts` that use this manager's workspace. */
import { existsSync } from "node:fs";
import { Change, type ExecArgs, type ExecResult, type WorktreeInfo, type WorktreeRef } from "../contract/workspace.ts";
import { isIssueOf } from "../forge/forge.ts";
import { repositoryName } from "../../shared/workflows/contract/repository-names.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { isObject } from "../../shared/core/contract/json.ts";
import { UncertainOutcome } from "../../shared/actions/contract/goal.ts";
import type { HostApi } from "../../services/manager/host-api.ts";
import { EXPIRY_MS, SAMPLE_MS, repeatMaintenance } from "../../services/manager/host/maintenance.ts";
import { hasPassed } from "./evidence/check.ts";
import { commandDirectory } from "./worktrees/checkouts.ts";
import { diff, readPatch } from "./worktrees/diff.ts";
import { checkAccess, watchRepository } from "./forge/access.ts";
import { awaitFeedback } from "./forge/feedback.ts";
import { comment, listAddedLabels, listIssues } from "./forge/issues.ts";
import { servedRepositories } from "./forge/served.ts";
import { fetchPullRequest, setCommitStatus } from "./forge/reviewed-pull.ts";
import { removeOldResults } from "./evidence/stored-results.ts";
import { tryTests } from "./evidence/try-tests.ts";
import type { Job } from "./jobs.ts";
import { land } from "./landing/land.ts";
import { readProgress } from "./worktrees/progress.ts";
import type { WorktreeRecord } from "./worktrees/records.ts";
import { teardownSweep } from "./worktrees/resources/sweep.ts";
import { expireWorktrees } from "./worktrees/expiry.ts";
import { sizeMeter } from "./worktrees/sizes.ts";
import type { Creator } from "./worktrees/worktrees.ts";
import { type SandboxLimits, sandboxOf } from "../../shared/agents/sandbox/settings.ts";
import { personaDirectory } from "../../services/manager/personas/defined.ts";
import { requireBubblewrap } from "../../shared/agents/sandbox/bubblewrap.ts";
import type { Worktree } from "../../services/manager/host/worktrees.ts";
import { unlessOutage } from "./waits/outage.ts";
import { noWorktreeError, type JobOutcome, type JobRequest, worktreeOf } from "./host-api.ts";
import type { WorkspaceContext } from "./context.ts";
import type { Telemetry } from "./telemetry.ts";

type Context = Pick<
  WorkspaceContext,
  "worktrees" | "jobs" | "waits" | "workspace" | "users" | "executor" | "closing" | "log"
> & {
  readonly telemetry: Telemetry;
  readonly catalog: Pick<WorkspaceContext["catalog"], "load">;
  readonly state: Pick<WorkspaceContext["state"], "hasRunEnded">;
};
type Operations = Pick<
  HostApi,
  | "offerJob"
  | "repositories"
  | "job"
  | "cancelJob"
  | "patch"
  | "progress"
  | "worktrees"
  | "removeWorktree"
  | "adoptWorktree"
>;

/** The steps that run on this machine. The others wait for a forge. */
const LOCAL_STEPS: readonly string[] = ["exec", "diff", "land", "try-tests"];

/** Returns the sandbox for a command of this run in the workspace itself, if it needs one. */
type SandboxFor = (run: string | undefined) => SandboxLimits | undefined;

/** Lets other code act before and after each step, and change its job. */
type AroundStep = (request: JobRequest, job: Job, step: (job: Job) => Promise<unknown>) => Promise<unknown>;

/** Also starts the workspace's clean-up. `hasRun` says whether this manager has agents of a workflow run. */
export function workspaceOperations(
  context: Context,
  hasRun: (run: string) => boolean,
  sandboxFor?: SandboxFor,
  aroundStep: AroundStep = (_request, job, step) => step(job),
): Operations {
  const { worktrees, jobs, waits, executor } = context;
  const sweep = teardownSweep(worktrees, context.state.hasRunEnded);
  const measureSizes = sizeMeter(worktrees.tools.git);
  const recovered = worktrees.recover();
  void recovered.then(() => repeatMaintenance(context, SAMPLE_MS, sweep));
  void recovered.then(() => repeatMaintenance(context, EXPIRY_MS, () => expireWorktrees(context)));
  void repeatMaintenance(context, EXPIRY_MS, async () => {
    jobs.removeOld();
    removeOldResults(worktrees.tools.data);
  });
  void watchRepository(worktrees.tools, context);
  return {
    offerJob: async (request) => {
      const { step, owner } = request;
      const ref = worktreeOf(step);
      if (ref !== undefined && findRecord(context, owner, ref) !== undefined) return "has-worktree";
      // These throw if this manager cannot perform the step.
      if (step.kind === "exec") worktrees.tools.commands.require(step.args.command);
      if (step.kind === "diff" && step.args.check !== undefined) worktrees.tools.commands.require(step.args.check);
      // If the repository cannot be cloned yet, the job waits for the forge.
      if (ref !== undefined) await planWorktree(context, request, ref).catch(unlessOutage);
      if (step.kind !== "exec" && step.kind !== "diff") {
        const { repository } = worktrees.tools.remotes.settings;
        if (repository !== undefined) {
          // A run need not have chosen a repository, so its issue's address decides.
          return step.kind !== "comment" || isIssueOf(repositoryName(repository), step.args.issue) ? "has-run" : "able";
        }
        await repositoryOf(context, request);
        return "able";
      }
      const { run } = step.args;
      return run !== undefined && (hasRun(run) || worktrees.records.ofRun(run).length > 0) ? "has-run" : "able";
    },
    repositories: (args) => servedRepositories(worktrees.tools, executor.instanceId, args),
    job: ({ jobId, ...request }) =>
      jobs.advance(
        jobId,
        async (given) =>
          aroundStep(request, given, (job) =>
            waits.perform(request, startsWork(context, request), job.signal, () => {
              const work = perform(context, request, job, sandboxFor);
              return LOCAL_STEPS.includes(request.step.kind) ? jobs.countAsWork(work, request.runActor) : work;
            }),
          ),
        (outcome) => context.telemetry.stepEnded(request.step.kind, resultLabel(outcome)),
      ),
    cancelJob: ({ jobId }) => jobs.cancel(jobId),
    patch: ({ owner, ...args }) => {
      const record = findRecord(context, owner, args.change);
      return record === undefined ? null : readPatch(worktrees.tools.git, record.repository, args);
    },
    progress: async (args) => {
      const current = waits.ofRun(args.owner, args.run);
      return { ...(await readProgress(worktrees, args)), ...(current.length > 0 && { waits: current }) };
    },
    worktrees: async ({ owner, sizes: wantsSizes = true }) => {
      const own = worktrees.records.all().filter((record) => record.owner === owner && record.state !== "deleted");
      const sizes = await measureSizes(wantsSizes ? own : []);
      return own.map(({ name, run, branch, target, path, createdAt }): WorktreeInfo => {
        const directory = existsSync(path) ? { path, bytes: sizes.get(path) } : {};
        const place = { ...directory, manager: executor.instanceId };
        return { worktree: name, run, branch, target, ...place, inUse: worktrees.isInUse(path), createdAt };
      });
    },
    removeWorktree: ({ owner, ...ref }) => worktrees.remove(requireRecord(context, owner, ref)),
    adoptWorktree: ({ owner, fork, ...ref }) => {
      const record = findRecord(context, owner, ref);
      if (record !== undefined && !record.forks.includes(fork))
        worktrees.records.save(record, { forks: [...record.forks, fork] });
      return record !== undefined;
    },
  };
}

/** Whether a step is the first of a task to write much: it fetches the repository, or creates a worktree. */
function startsWork(context: Context, { owner, step }: JobRequest): boolean {
  return step.kind === "repository" || (step.kind === "diff" && findRecord(context, owner, step.args) === undefined);
}

function resultLabel(outcome: JobOutcome): "ok" | "rejected" | "error" {
  if (outcome.state !== "succeeded") return "error";
  const { tests, refusal } = Change.safeParse(outcome.data).data?.evidence ?? {};
  if (refusal !== undefined || (tests !== undefined && !hasPassed(tests.after ?? tests.before))) return "rejected";
  return isObject(outcome.data) && (outcome.data["ok"] ?? outcome.data["landed"]) === false ? "rejected" : "ok";
}

function findRecord({ worktrees }: Context, owner: string, ref: WorktreeRef): WorktreeRecord | undefined {
  const all = worktrees.records.find(ref);
  // Any owner's agent may work in a worktree that belongs to no run.
  const usable = all.filter((record) => record.run === undefined || record.owner === owner);
  const existing = usable.filter(({ state }) => state !== "deleted");
  if (existing.length < 2) return existing[0] ?? usable[0];
  const message = `${existing.length} repositories have a worktree named ${ref.worktree}`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "give the worktrees different names");
}

function requireRecord(context: Context, owner: string, ref: WorktreeRef): WorktreeRecord {
  const record = findRecord(context, owner, ref);
  if (record === undefined) throw noWorktreeError(ref);
  return record;
}

/** Applies the option `from`. Another worktree's own branch is never fetched or pushed. */
function targetOf(context: Context, owner: string, step: JobRequest["step"]): Pick<Creator, "target" | "tracksRemote"> {
  const from = step.kind === "diff" ? step.args.from : undefined;
  if (from === undefined) return {};
  const { branch, target, tracksRemote } = requireRecord(context, owner, from);
  if (from.use === "branch") return { target: branch, tracksRemote: undefined };
  if (target !== undefined) return { target, tracksRemote };
  const message = `the worktree ${from.worktree} started from a detached HEAD`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "switch to a branch, and start again");
}

/** Returns the worktree of a step, and the settings with which it is created if necessary. */
async function planWorktree(
  context: Context,
  { owner, mayCreate, step }: JobRequest,
  ref: WorktreeRef,
): Promise<[Worktree, Creator]> {
  const { worktrees, workspace, catalog, users } = context;
  const record = mayCreate ? findRecord(context, owner, ref) : requireRecord(context, owner, ref);
  const name = step.kind === "diff" ? step.args.persona : undefined;
  const loaded = name === undefined ? undefined : await catalog.load(owner, name);
  const sandbox = loaded && sandboxOf(loaded.persona);
  if (sandbox !== undefined) requireBubblewrap({ env: process.env, hasOwnHome: users !== undefined });
  const creator = {
    owner,
    run: ref.run,
    sandbox,
    tracksRemote: step.kind === "diff" && step.args.via === "pr" ? true : undefined,
    shell: name === undefined ? undefined : worktrees.tools.shellOf(name),
    isForCommand: step.kind === "exec",
    ...targetOf(context, owner, step),
    ...(step.kind === "diff" && { risk: step.args.untrusted, review: step.args.review }),
  };
  if (record !== undefined && record.state !== "deleted") return [record, creator];
  if (!mayCreate) throw noWorktreeError(ref);
  const directory = record?.repository ?? (loaded === undefined ? workspace : personaDirectory(workspace, loaded));
  return [(await worktrees.plan(directory, ref.worktree, ref.run, sandbox)).worktree, creator];
}

/** Returns the repository that a step without a worktree is about. Throws if this manager has none. */
async function repositoryOf({ worktrees, workspace, catalog }: Context, { owner, step }: JobRequest): Promise<string> {
  const persona = step.kind === "repository" ? step.args.persona : undefined;
  const directory = persona === undefined ? workspace : personaDirectory(workspace, await catalog.load(owner, persona));
  const { git, remotes } = worktrees.tools;
  await remotes.prepare();
  return git.run(directory, ["rev-parse", "--show-toplevel"], { next: "set COTAL_MANAGER_REPOSITORY" });
}

async function perform(context: Context, request: JobRequest, job: Job, sandboxFor?: SandboxFor): Promise<unknown> {
  const { worktrees, executor, users } = context;
  const { step, owner } = request;
  const { signal, beforeWrite } = job;
  const inWorktree = async <T>(ref: WorktreeRef, task: (record: WorktreeRecord) => Promise<T>): Promise<T> =>
    worktrees.use(...(await planWorktree(context, request, ref)), signal, task);
  const isolatesAgents = users !== undefined;
  // A wait for the forge must not outlive the space.
  const untilClosed = (): AbortSignal => AbortSignal.any([signal, context.closing]);
  switch (step.kind) {
    case "repository":
      return checkAccess(worktrees.tools, await repositoryOf(context, request), step.args, untilClosed());
    case "feedback":
      return awaitFeedback(worktrees, requireRecord(context, owner, step.args), step.args, untilClosed());
    case "issues":
      return listIssues(worktrees.tools, step.args, untilClosed());
    case "labels":
      return listAddedLabels(worktrees.tools, step.args, untilClosed());
    case "comment":
      return comment(worktrees.tools, step.args, { signal: untilClosed(), beforeWrite });
    case "pull-request":
      return fetchPullRequest(worktrees.tools, await repositoryOf(context, request), step.args, untilClosed());
    case "commit-status":
      return setCommitStatus(worktrees.tools, step.args, { signal: untilClosed(), beforeWrite });
    case "try-tests":
      return tryTests(worktrees.tools, requireRecord(context, owner, step.args.change), { ...step.args, signal });
    case "exec": {
      const execIn = prepareExec(context, step.args, job);
      const ref = worktreeOf(step);
      if (ref === undefined) return execIn(context.workspace, sandboxFor?.(step.args.run));
      return inWorktree(ref, async (record) => {
        const result = await execIn(commandDirectory(worktrees.tools, record));
        await worktrees.trySyncBranch(record);
        return result;
      });
    }
    case "diff":
      return inWorktree(step.args, async (record) => {
        const change = await diff(worktrees, record, { ...step.args, signal, isolatesAgents });
        // No agent will come whose end would remove the directory.
        if (change.files.length === 0 && change.evidence?.tests?.before.status === "cannot-run")
          await worktrees.tryRelease(record);
        const isOutOfReach = isolatesAgents || worktrees.tools.remotes.isShared(record.repository);
        return isOutOfReach && step.args.run !== undefined ? { ...change, shownByRun: step.args.run } : change;
      });
    case "land": {
      const host = {
        signal: step.args.via === "pr" ? untilClosed() : signal,
        manager: executor.instanceId,
        isolatesAgents,
        beforeWrite,
      };
      const record = requireRecord(context, owner, step.args.change);
      if (record.isForReview === true)
        throw notExecuted(ErrorCode.FailedPrecondition, `the worktree ${record.name} is only for a review`);
      return land(worktrees, record, { ...step.args, ...host });
    }
  }
}

/** Throws if the command must not run. Otherwise returns the function that runs it in a directory. */
function prepareExec(
  { worktrees }: Context,
  request: ExecArgs,
  job: Job,
): (cwd: string, sandbox?: SandboxLimits) => Promise<ExecResult> {
  const { commands } = worktrees.tools;
  const { command: name, args, timeoutMs } = request;
  if (job.wasStarted && commands.find(name)?.repeatable !== true) {
    throw new UncertainOutcome(`the command ${name} was interrupted, and its outcome is unknown`, {
      next: "check whether it took effect, or declare it repeatable in cotal.yaml",
    });
  }
  const command = commands.require(name);
  const input = request.input === undefined ? undefined : `${JSON.stringify(request.input)}\n`;
  return (cwd, sandbox) =>
    commands.run(command, cwd, { args, input, timeoutMs, sandbox, signal: job.signal, beforeStart: job.markStarted });
}
