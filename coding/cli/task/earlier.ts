/** `cotal do --continue`: finds an earlier task, and what a follow-up takes over from it. */
import { z } from "zod";
import { type Agents, agentsOf } from "../../client/agents.ts";
import { Feedback } from "../../contract/forge.ts";
import { Change, ChangeRef, LandResult, type WorktreeInfo } from "../../contract/workspace.ts";
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";
import { MODEL_SETTING } from "../../../shared/agents/files/team-do.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { readAllSteps, runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Run, RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { isLocal } from "../../../cli/agents/team/personas.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import { latestPlanSince } from "../plan/earlier-plans.ts";
import { confirmDespite } from "./confirm.ts";
import { conversationOf } from "./conversation.ts";
import { chooseTaskRepository } from "./repository.ts";
import { type Context, type TaskOptions, WORKFLOW } from "./task.ts";
import { TurnFiles } from "../../../shared/agents/contract/uploads.ts";
import { IssueRef } from "../../../shared/workflows/contract/forge-events.ts";
import { queryGit } from "../../../cli/core/git.ts";
import { storedChoices } from "./stored-choices.ts";

const ModelSetting = z.string().regex(MODEL_SETTING).optional();

/** What a run's input records of the user's choices, because the names of stored personas do not tell them. */
const Chosen = z.object({
  coder: z.string(),
  reviewer: z.string(),
  fallback: z.string().optional(),
  check: z.string().optional(),
  coverage: z.literal(false).optional(),
  permissions: z.enum(["ask", "allow", "deny"]).optional(),
  model: ModelSetting,
  effort: ModelSetting,
  reviewerModel: ModelSetting,
  reviewerEffort: ModelSetting,
  sandbox: z.boolean(),
  /** True if `cotal.yaml` asked for a sandbox. */
  isConfined: z.boolean().optional(),
  /** Also true if the coder's own persona has a sandbox. */
  isSandboxed: z.boolean(),
  /** True if the user turned the default sandbox off. */
  hasNoSandbox: z.boolean().optional(),
  project: z.string().optional(),
});
export type Chosen = z.infer<typeof Chosen>;

/** `task` is that of the first run in a chain of follow-ups. `change` is the work that has not landed. */
const Earlier = z.object({ run: z.string(), task: z.string(), conversation: z.string(), change: ChangeRef.optional() });
type Earlier = z.infer<typeof Earlier>;

const Input = z.object({
  task: z.string(),
  repository: z.string().optional(),
  coder: z.string().regex(ID_TOKEN).default("coder"),
  reviewer: z.string().default("reviewer"),
  check: z.string().nullish(),
  checkLabel: z.string().nullish(),
  pr: z.boolean().optional(),
  follow: z.boolean().optional(),
  allowOldFailures: z.boolean().optional(),
  untrusted: z.enum(["confined", "accepted"]).optional(),
  issue: IssueRef.optional().catch(undefined),
  chosen: Chosen.optional(),
  earlier: Earlier.optional(),
  attachedFiles: TurnFiles.optional(),
});
type Input = z.infer<typeof Input>;
type Task = { readonly run: Run; readonly input: Input };

const STOP_WAIT = { attempts: 120, pauseMs: 500 };

const refusal = (message: string, next: string): Error => notExecuted(ErrorCode.FailedPrecondition, message, next);

/** Without `runId`, follows up on the caller's latest task in the project. */
export async function followUp(
  context: Context,
  runId: string | undefined,
  given: TaskOptions,
): Promise<{ options: TaskOptions; earlier: Earlier; issue: IssueRef | undefined }> {
  const [runs, agents] = [runsOf(context.session), agentsOf(context.session)];
  // A named run has its own repository, wherever the command is typed.
  const isImplied = runId !== undefined && given.repository === undefined;
  const repository = isImplied ? undefined : (await chooseTaskRepository(context, given.repository))?.name;
  const task = await findTask(context, runId, repository);
  const { run, input } = task;
  if (run.endedAt === undefined) {
    const next = `follow and answer it with cotal run show ${run.runId} --follow, or end it with cotal run cancel ${run.runId}`;
    throw refusal(`the task of run ${run.runId} has not ended`, next);
  }
  const options = optionsOf(context, task, { ...given, repository: repository ?? given.repository });
  if (input.attachedFiles !== undefined && (given.files ?? []).length === 0)
    context.out.note("The earlier task's files are not attached again. Use --attach if the coder needs them.");
  // Until its agents have stopped, they can still write to the worktree.
  for (let attempt = 0; (await runs.get(run.runId)).stopping; attempt += 1) {
    if (attempt === STOP_WAIT.attempts) throw refusal(`run ${run.runId} is still stopping`, "try again later");
    await pause(STOP_WAIT.pauseMs, new AbortController().signal);
  }
  const steps = stepsOfLastAttempt((await readAllSteps(runs, run.runId)).steps);
  const hasLanded = hasAllLanded(steps);
  const change = hasLanded ? undefined : await unlandedChange(context, task, steps);
  const log = await lastActions(agents, run.runId, steps).catch(() => []);
  const conversation = conversationOf({ ...input, steps, log, ending: endingOf(run, hasLanded) });
  const earlier = { run: run.runId, task: input.earlier?.task ?? input.task, conversation, ...(change && { change }) };
  return { options, earlier, issue: hasLanded ? undefined : input.issue };
}

/** A pull request can be merged while the coder still works on it. */
function hasAllLanded(steps: readonly RunStep[]): boolean {
  const landings = steps.flatMap(({ kind, result }) => (kind === "land" && LandResult.safeParse(result).data) || []);
  if (landings.some(({ landed }) => landed)) return true;
  const merge = steps
    .map(({ kind, result }) => (kind === "call" ? Feedback.safeParse(result).data : undefined))
    .find((feedback) => feedback?.state === "merged");
  return merge !== undefined && merge.lastPush !== "not-merged" && landings.at(-1)?.ended !== true;
}

/** Of several attempts, a follow-up continues the one that the user saw last, or else the first. */
function stepsOfLastAttempt(steps: readonly RunStep[]): RunStep[] {
  const Place = z.object({ agent: z.string(), worktree: z.string(), change: ChangeRef }).partial().catch({});
  const handles = steps.flatMap(({ kind, result }) => (kind === "spawn" ? Place.parse(result) : []));
  const worktreeOf = (step: RunStep | undefined): string | undefined => {
    const { agent, worktree, change } = Place.parse(step?.input);
    return worktree ?? change?.worktree ?? handles.find((each) => each.agent === agent)?.worktree;
  };
  const shown = worktreeOf(steps.findLast((step) => step.kind === "checkpoint" && worktreeOf(step)) ?? steps[0]);
  return steps.filter((step) => shown === undefined || (worktreeOf(step) ?? shown) === shown);
}

const endingOf = ({ state, error }: Run, hasLanded: boolean): string =>
  hasLanded ? "The change landed." : `Nothing landed. The run ended as ${state}. ${error?.message ?? ""}`;

async function findTask(context: Context, runId: string | undefined, repository: string | undefined): Promise<Task> {
  const { session, project } = context;
  const runs = runsOf(session);
  const read = async (id: string): Promise<Task | undefined> => {
    const run = await runs.get(id, { program: true });
    const input = Input.safeParse(run.program?.input).data;
    if (input === undefined || run.name !== WORKFLOW) return undefined;
    const place = input.chosen?.project ?? project;
    const isHere =
      input.repository === undefined
        ? (project ?? place) === place
        : isSameRepository(input.repository, repository ?? input.repository);
    return isHere ? { run, input } : undefined;
  };
  if (runId !== undefined) {
    const task = await read(runId);
    if (task !== undefined) return task;
    throw refusal(`run ${runId} is not a task of cotal do in this project`, "find the task with cotal run list");
  }
  let cursor: string | undefined;
  do {
    const page = await runs.list({ name: WORKFLOW, cursor });
    for (const { runId: id, startedBy } of page.runs) {
      const task = startedBy === session.me.id ? await read(id) : undefined;
      if (task === undefined) continue;
      await checkForLaterPlan(context, task.run);
      return task;
    }
    ({ cursor } = page);
  } while (cursor !== undefined);
  await checkForLaterPlan(context, undefined);
  throw notExecuted(ErrorCode.NotFound, "you have no earlier task in this project", "start one without --continue");
}

/** If the caller's latest work is a plan, their latest single `task` may not be what they want to follow up. */
async function checkForLaterPlan(context: Context, task: Run | undefined): Promise<void> {
  const plan = await latestPlanSince(context.session, context.project, task?.createdAt ?? 0);
  if (plan === undefined) return;
  const message = `your latest work is the plan ${plan.runId}, and --continue follows up on a single task`;
  const instead =
    plan.endedAt === undefined ? `add a task with cotal run plan ${plan.runId} --add TEXT` : "omit --continue";
  const next = `${instead}, or name an earlier task's run after --continue`;
  const isWanted = task !== undefined && (await confirmDespite(context, `${message}: run ${task.runId}`, next));
  if (!isWanted) throw refusal(message, next);
}

export function optionsOf({ session, target }: Context, { run, input }: Task, given: TaskOptions): TaskOptions {
  const before: Chosen = input.chosen ?? storedChoices(target, input);
  const { check = before.check, permissions = before.permissions, fallback = before.fallback } = given;
  // Another actor, such as an agent, could have put anything in its run's input.
  const flag = check !== given.check ? "--check" : permissions === "allow" && !given.permissions ? "--permissions" : "";
  if (run.startedBy !== session.me.id && flag !== "") {
    throw new UsageError(`run ${run.runId} was started by ${run.startedBy}, so its ${flag} is not taken over`, {
      next: `give ${flag} yourself`,
    });
  }
  const hasNewAgent = (given.coder ?? given.reviewer) !== undefined;
  const { coder = before.coder, reviewer = before.reviewer } = given;
  // A model belongs to its program.
  const ofCoder = coder === before.coder ? before : undefined;
  const ofReviewer = reviewer === before.reviewer ? before : undefined;
  return {
    repository: input.repository ?? given.repository,
    coder,
    reviewer,
    model: given.model ?? ofCoder?.model,
    effort: given.effort ?? ofCoder?.effort,
    reviewerModel: given.reviewerModel ?? ofReviewer?.reviewerModel,
    reviewerEffort: given.reviewerEffort ?? ofReviewer?.reviewerEffort,
    isConfined: before.isConfined,
    untrusted: input.untrusted,
    ...(check !== undefined && { check }),
    ...((given.coverage === false || before.coverage === false) && { coverage: false }),
    permissions,
    fallback,
    sandbox: given.sandbox ?? earlierSandbox(before, hasNewAgent),
    pr: given.pr === true || input.pr === true,
    ...((given.follow === true || input.follow === true) && { follow: true }),
    allowOldFailures: given.allowOldFailures ?? (run.startedBy === session.me.id ? input.allowOldFailures : undefined),
    budget: given.budget ?? run.program?.budget,
  };
}

async function unlandedChange(
  context: Context,
  { run: { runId }, input }: Task,
  steps: readonly RunStep[],
): Promise<ChangeRef | undefined> {
  const { session, out } = context;
  const { worktrees, unreachable } = await agentsOf(session).worktrees({ sizes: false });
  const changes = steps.flatMap(({ kind, result }) => (kind === "diff" && Change.safeParse(result).data) || []);
  const own = worktrees.find(
    ({ run, worktree }) =>
      run === (changes.at(-1)?.run ?? runId) && worktree === (changes.at(-1)?.worktree ?? worktree),
  );
  const hasWorked = own !== undefined && steps.some(({ kind }) => kind === "turn");
  const latest = hasWorked ? await currentWork(context, own, changes.at(-1)) : undefined;
  if (latest !== undefined && latest.commit !== latest.base) return latest;
  // A follow-up can fail before it has taken over the earlier work.
  const recorded = changes.findLast(({ files }) => files.length > 0);
  const change = recorded ?? input.earlier?.change;
  const kept = worktrees.find(({ worktree, run }) => worktree === change?.worktree && run === change.run);
  if (kept !== undefined) return recorded ? ChangeRef.parse(recorded) : currentWork(context, kept, change);
  if (unreachable.length > 0)
    throw refusal(
      "a manager that may have the earlier work is offline",
      `start it first, or run cotal manager move ${unreachable[0]}`,
    );
  if (change !== undefined)
    warn(
      out,
      `the worktree of run ${runId} is gone, so this task starts without its work`,
      "see cotal run worktree list",
    );
  return undefined;
}

/** Returns all that a worktree has now, including what a turn left unfinished and what the user has added since. */
async function currentWork(
  { session, target, project, out }: Context,
  { worktree, run, branch, path }: WorktreeInfo,
  known: ChangeRef | undefined,
): Promise<ChangeRef> {
  if (path === undefined && known !== undefined && project !== undefined && isLocal(target)) {
    // Only the branch is left. The manager would have to prepare a directory for it again.
    const tip = queryGit(project, "rev-parse", "--verify", `refs/heads/${branch}`);
    if (tip !== undefined) return ChangeRef.parse({ ...known, commit: tip });
  }
  const agents = agentsOf(session);
  const request = { worktree, run, message: "Save unfinished work" };
  try {
    return ChangeRef.parse(await agents.diff(request));
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
    // Only `squash` commits what a hook refuses. It fails again for any other problem with the work.
    const change = ChangeRef.parse(await agents.diff({ ...request, squash: true }));
    const message = `the unfinished work on ${branch} could not be committed as usual, so all its commits are now one`;
    warn(out, message, `git reflog ${branch} lists the earlier commits`);
    return change;
  }
}

/** A manager keeps only the end of an ended agent's log. That still shows what an interrupted turn did. */
async function lastActions(agents: Agents, runId: string, steps: readonly RunStep[]): Promise<string[]> {
  const name = steps.findLast(({ kind }) => kind === "turn")?.agent;
  // A later agent can have the same name.
  if (name === undefined || (await agents.get(name)).run !== runId) return [];
  const lines: string[] = [];
  for await (const { kind, text } of agents.logs(name)) if (kind === "text" || kind === "tool") lines.push(text);
  return lines;
}

/** Returns `undefined` if the task had the default. */
function earlierSandbox(before: Chosen, hasNewAgent: boolean): boolean | undefined {
  if (before.sandbox || (before.isSandboxed && before.isConfined !== true && hasNewAgent)) return true;
  return before.hasNoSandbox === true ? false : undefined;
}
