/** `cotal do --plan`: its options, and the sources of its tasks. */
import { basename } from "node:path";
import { Option } from "commander";
import { agentsOf } from "../../../shared/agents/client/agents.ts";
import { MAX_JOBS } from "../../../shared/agents/files/team-do.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { retryOutages } from "../../../shared/workflows/client/runs.ts";
import type { PlanTask } from "../../../shared/changes/contract/plan.ts";
import { isActive } from "../../../shared/workflows/contract/shapes.ts";
import { choosesSpace } from "../../core/connection/target.ts";
import { Exit, UsageError, wholeNumber } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine, plural, table } from "../../core/output/text.ts";
import type { Invocation } from "../../program.ts";
import { requireBranch } from "../task/checkout.ts";
import { startSpace } from "../task/start-space.ts";
import { parseAttempts, parseTask } from "../task/task.ts";
import { withProjectRuns } from "../../workflows/run/connect.ts";
import { runItem } from "../../workflows/run/progress.ts";
import { PlanClient } from "./board.ts";
import { assertCount, openTasks, parseChecklist } from "./checklist/parse.ts";
import { HOW_TO_WRITE_A_TASK } from "./checklist/syntax.ts";
import { followPlan } from "./follow.ts";
import { taskOfIssue } from "./issue-task.ts";
import { DEFAULT_JOBS, type PlanOptions, preparePlan } from "./prepare.ts";

export type PlanFlags = PlanOptions & {
  plan?: boolean;
  file?: string;
  label?: string;
  detach?: boolean;
  verbose?: boolean;
};

const MAX_FILE_BYTES = 512 * 1024;
const POLL_MS = 100;
/** A line such as `- text` or `1. text`. */
const LIST_ITEM = /^(?:[-*+]|\d+[.)])\s/m;
/** The `# ` of a first line such as `# The goal`. */
const HEADING_MARKS = /^#+\s*/;

export const planOptions = (): Option[] => [
  new Option("--plan", "split a large goal into tasks, and land one commit for each").conflicts([
    "continue",
    "attempts",
    "attach",
    "follow",
  ]),
  new Option("--file <checklist>", "with --plan: take the tasks from a Markdown checklist").conflicts("label"),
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

function readChecklist(file: string, out: Output): { tasks: PlanTask[]; goal: string } {
  const { entries, prose } = parseChecklist(readTextFile(file, MAX_FILE_BYTES), file);
  const tasks = openTasks(entries);
  if (tasks.length === 0) throw badRequest(`${file} has no open tasks`, HOW_TO_WRITE_A_TASK);
  if (tasks.length < entries.length) out.note(`Skipping ${plural(entries.length - tasks.length, "ticked task")}.`);
  if (LIST_ITEM.test(prose)) out.note("List items without a checkbox are part of the goal, and are not tasks.");
  return { tasks, goal: prose.replace(HEADING_MARKS, "") || `The tasks in ${basename(file)}` };
}

async function readIssues(session: Session, label: string): Promise<PlanTask[]> {
  const { issues } = await agentsOf(session).issues({ label });
  if (issues.length === 0) throw badRequest(`no open issue has the label ${label}`, "check its spelling");
  assertCount(issues.length, `the label ${label}`);
  return issues.map(taskOfIssue);
}

/** The workflow checks given tasks before it does anything else. */
async function assertAccepted(plan: PlanClient): Promise<void> {
  for (; ; await pause(POLL_MS, undefined)) {
    const { run, tasks } = await retryOutages(() => plan.read(), {});
    if (tasks.length > 0) return;
    if (!isActive(run.state)) throw badRequest(run.error?.message ?? `the run is ${run.state}`, "correct the plan");
  }
}

export async function doPlan(invocation: Invocation<PlanFlags>, text?: string): Promise<Exit> {
  const { options, out } = invocation;
  const { file, label } = options;
  if (parseAttempts(options).count > 1) throw new UsageError("a plan has one kind of coder", { next: "name only one" });
  if (options.pr === true && options.approve === "each")
    throw new UsageError("a plan opens one pull request, at its end", { next: "omit --approve" });
  const listed = file === undefined ? undefined : readChecklist(file, out);
  const goal = parseTask([text, listed?.goal, label && `The issues labelled ${label}`].filter(Boolean).join("\n\n"));
  if (!choosesSpace(options)) requireBranch(".");
  if (!(await startSpace(options, out))) return Exit.Refused;

  return withProjectRuns(invocation, async (runs, project, session) => {
    if (session === undefined) return Exit.Refused;
    const target = invocation.target();
    const tasks = label === undefined ? listed?.tasks : await readIssues(session, label);
    const prepared = await preparePlan({ target, session, project, out, directory: process.cwd() }, goal, {
      ...options,
      tasks,
    });
    if (prepared === undefined) return Exit.Refused;
    const started = await runs.start(prepared.args);
    const { runId } = started;
    if (tasks !== undefined) await assertAccepted(new PlanClient(session, runId));
    const choices = table(prepared.plan.map(([name = "", value = ""]) => [`  ${name}`, oneLine(value)]));
    out.item({ ...runItem(started), output: null, project }, `Started run ${runId}.`, ...choices);
    if (prepared.lacksSandbox)
      out.note("The coders' code runs with your rights. With --sandbox it is confined, and needs no approvals.");
    out.note(`Change its tasks at any time with: cotal run plan ${runId} --edit`);
    if (options.detach !== true) return followPlan({ runs, session, target, out }, runId, options.verbose === true);
    out.note(`Follow it with: cotal run show ${runId} --follow`);
    return Exit.Done;
  });
}
