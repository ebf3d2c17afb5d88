/** Prepares the run of a plan, for `cotal do --plan` and the console. */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { LIMITS } from "../../../shared/workflows/language/limits.ts";
import { PLAN_WORKFLOW } from "../../contract/plan.ts";
import { isLocal } from "../../../cli/agents/team/personas.ts";
import { checkAgents, installAgent } from "../task/agents.ts";
import { withDefaults } from "../task/defaults.ts";
import { reviewerChoice } from "../task/models.ts";
import type { Chosen } from "../task/earlier.ts";
import { prepareTask } from "../task/prepare.ts";
import { agentsIn } from "../task/repository.ts";
import type { Context, TaskOptions } from "../task/task.ts";
import { planSource } from "./program.ts";
import type { TaskSource } from "./source.ts";

export const DEFAULT_JOBS = 3;
/** The workflow's own limit is lower. This one keeps the request small enough to reach it. */
const MAX_BYTES = 180_000;

export type PlanOptions = TaskOptions & {
  readonly planner?: string;
  readonly label?: string;
  readonly jobs?: number;
  readonly approve?: "each" | "end" | undefined;
  readonly source?: TaskSource;
};

export async function preparePlan(context: Context, goal: string, typed: PlanOptions): ReturnType<typeof prepareTask> {
  const { target, session, project, out } = context;
  const local = isLocal(target) ? project : undefined;
  const { options, rows: defaultRows } = withDefaults(local ?? ".", { ...typed, isPartOfPlan: true });
  const { jobs = DEFAULT_JOBS, pr = false, approve = pr ? "end" : "each", fallback } = options;
  const { tasks = null, file, document, warnings } = typed.source ?? {};
  if (options.files?.length)
    throw badRequest("a plan cannot have attached files", "commit them, and name them in the goal");
  if (Buffer.byteLength(JSON.stringify(tasks)) > MAX_BYTES)
    throw badRequest("the plan has more than 150 kB", "split it, or put details in a committed file");
  const prepared = await prepareTask(context, goal, { ...options, defaults: false });
  if (prepared === undefined) return undefined;
  const { source: taskSource, input: shared, budget } = prepared.args;
  const {
    task,
    commitMessage: _message,
    chosen,
    ...taskInput
  } = shared as Record<string, unknown> & { chosen: Chosen; repository?: string };
  const place = {
    agents: agentsIn(session, taskInput.repository),
    target,
    project: local,
    sandbox: chosen.sandbox,
    isConfined: chosen.isConfined,
    confinesByDefault: local !== undefined && chosen.hasNoSandbox !== true,
    fallback,
  };
  const choice = options.planner === undefined ? reviewerChoice(options) : {};
  const planner = await installAgent(place, "planner", options.planner ?? chosen.reviewer, choice);
  await checkAgents(place, { planner: planner.persona }, out);
  const commitPrefix = taskInput["coderName"] === "scripted" ? "[scripted] " : "";
  const optional = Object.entries({ file, document, warnings, project }).filter(([, value]) => value !== undefined);
  const input = {
    task,
    tasks,
    tasksAreIssues: options.label !== undefined,
    planner: planner.persona,
    jobs,
    approve,
    pr,
    commitPrefix,
    taskInput,
    ...Object.fromEntries(optional),
  };
  if (Buffer.byteLength(JSON.stringify(input)) > LIMITS.valueBytes) {
    throw badRequest(
      `the plan and its goal together have more than ${LIMITS.valueBytes / 1024} KiB`,
      "split the plan, or put details in a committed file",
    );
  }
  return {
    ...prepared,
    args: { source: planSource(taskSource), name: PLAN_WORKFLOW, input, budget },
    plan: [
      ...(tasks === null ? [["planner", planner.label]] : []),
      ...prepared.plan,
      ...defaultRows,
      ["jobs", String(jobs)],
      ["you decide", approve === "each" ? "on the plan, and on each change" : "on the plan, and once at the end"],
    ],
  };
}
