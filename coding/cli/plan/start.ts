/** `cotal do --plan`: its options, and the sources of its tasks. */
import { Option } from "commander";
import { findProject } from "../../../shared/local/project.ts";
import { agentsOf } from "../../client/agents.ts";
import { MAX_JOBS } from "../../../shared/agents/files/team-do.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { retryOutages } from "../../../shared/workflows/client/runs.ts";
import { isActive } from "../../../shared/workflows/contract/shapes.ts";
import { choosesSpace } from "../../../cli/core/connection/target.ts";
import { Exit, UsageError, wholeNumber } from "../../../cli/core/exit.ts";
import { oneLine, table } from "../../../cli/core/output/text.ts";
import type { Invocation } from "../../../cli/program.ts";
import { requireBranch } from "../task/checkout.ts";
import { withDefaults } from "../task/defaults.ts";
import { chooseTaskRepository } from "../task/repository.ts";
import { startSpace } from "../../../cli/core/connection/start-space.ts";
import { type Context, parseAttempts, parseTask } from "../task/task.ts";
import { withProjectRuns } from "../../../cli/workflows/run/connect.ts";
import { runItem } from "../../../cli/workflows/run/progress.ts";
import { PlanClient } from "./board.ts";
import { finishedTasks } from "./earlier-plans.ts";
import { followPlan } from "./follow.ts";
import { type OpenedFile, openTaskFile, sourceOfFile } from "./from-file.ts";
import { sourceOfIssues } from "./from-issues.ts";
import { DEFAULT_JOBS, type PlanOptions, preparePlan } from "./prepare.ts";
import type { TaskSource } from "./source.ts";
import { retryingSlowReads } from "../../../cli/core/connection/slow-space.ts";

export type PlanFlags = PlanOptions & {
  plan?: boolean;
  file?: string;
  label?: string;
  usePlanner?: boolean;
  detach?: boolean;
  verbose?: boolean;
};

const POLL_MS = 100;

export const planOptions = (): Option[] => [
  new Option("--plan", "split a large goal into tasks, and land one commit for each").conflicts([
    "continue",
    "attempts",
    "attach",
    "follow",
  ]),
  new Option("--file <checklist>", "with --plan: take the tasks from a Markdown checklist").conflicts("label"),
  new Option("--use-planner", "with --file: have the planner read the file, instead of the parser"),
  new Option("--label <label>", "with --plan: take the tasks from the open issues that have this label"),
  new Option("--planner <agent>", "with --plan: a preset or persona (default: the reviewer's)"),
  new Option("--jobs <n>", `with --plan: how many tasks run at once (default: ${DEFAULT_JOBS})`).argParser(
    wholeNumber("--jobs", 1, MAX_JOBS),
  ),
  new Option("--approve <when>", "with --plan: decide on each change (default), or once at the end").choices([
    "each",
    "end",
  ]),
];

export function wantsPlan(options: PlanFlags): boolean {
  const given = planOptions().find((option) => option.attributeName() in options);
  if (given !== undefined && options.plan !== true)
    throw new UsageError(`${given.long} needs --plan`, { next: "add --plan" });
  return given !== undefined;
}

async function sourceOf(
  context: Context,
  goal: string,
  from: { file?: OpenedFile | undefined; label?: string | undefined; repository: string | undefined },
): Promise<TaskSource> {
  const { session, project, out } = context;
  const { file, label, repository } = from;
  if (label !== undefined) return sourceOfIssues(await agentsOf(session).issues({ label, repository }), label);
  if (file === undefined) return {};
  return sourceOfFile(file, await finishedTasks(session, project, { file: file.origin.path, goal, repository }), out);
}

/** The workflow checks given tasks before it does anything else. */
async function assertAccepted(plan: PlanClient): Promise<void> {
  for (; ; await pause(POLL_MS, undefined)) {
    const { run, tasks } = await retryOutages(() => plan.read(), {});
    if (tasks.length > 0) return;
    if (!isActive(run.state)) throw badRequest(run.error?.message ?? `the run is ${run.state}`, "correct the plan");
  }
}

/** `cotal.yaml` can ask for a pull request, which decides the branch that must have the task file. */
function withProjectDefaults(options: PlanFlags): PlanFlags {
  return withDefaults(findProject(".") ?? ".", { ...options, isPartOfPlan: true }).options;
}

export async function doPlan(invocation: Invocation<PlanFlags>, text?: string): Promise<Exit> {
  const { options, out } = invocation;
  const { file, label } = options;
  if (parseAttempts(options).count > 1) throw new UsageError("a plan has one kind of coder", { next: "name only one" });
  if (options.pr === true && options.approve === "each")
    throw new UsageError("a plan opens one pull request, at its end", { next: "omit --approve" });
  if (options.usePlanner === true && file === undefined)
    throw new UsageError("--use-planner needs --file", { next: "without a file, the planner already writes the plan" });
  const listed =
    file === undefined ? undefined : await openTaskFile(file, text ?? "", withProjectDefaults(options), out);
  const goal = parseTask([text, listed?.goal, label && `The issues labelled ${label}`].filter(Boolean).join("\n\n"));
  if (!choosesSpace(options)) requireBranch(".");
  if (!(await startSpace(options, out))) return Exit.Refused;

  return withProjectRuns(invocation, async (runs, project, session) => {
    if (session === undefined) return Exit.Refused;
    const target = invocation.target();
    const context = { target, session: retryingSlowReads(session, out), project, out, directory: process.cwd() };
    const repository = (await chooseTaskRepository(context, options.repository))?.name;
    const source = await sourceOf(context, goal, { file: listed, label, repository });
    const prepared = await preparePlan(context, goal, { ...options, source, repository });
    if (prepared === undefined) return Exit.Refused;
    const started = await runs.start(prepared.args);
    const { runId } = started;
    if (source.tasks !== undefined) await assertAccepted(new PlanClient(session, runId));
    const choices = table(prepared.plan.map(([name = "", value = ""]) => [`  ${name}`, oneLine(value)]));
    out.item({ ...runItem(started), output: null, project }, `Started run ${runId}.`, ...choices);
    if (prepared.lacksSandbox)
      out.note("The coders' code runs with your rights. With --sandbox it is confined, and needs no approvals.");
    out.note(`Change its tasks at any time with: cotal run plan ${runId} --edit`);
    // The question about the plan has the warnings, but a script may never show it.
    if (options.detach === true || out.json)
      for (const message of source.warnings ?? []) out.notice({ kind: "warning", message }, message);
    if (options.detach !== true) return followPlan({ runs, session, target, out }, runId, options.verbose === true);
    out.note(`Follow it with: cotal run show ${runId} --follow`);
    return Exit.Done;
  });
}
