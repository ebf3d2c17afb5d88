/** `cotal run list` and `show`: list workflow runs, and print one run's timeline and result. */
import { basename } from "node:path";
import { type Command, Option } from "commander";
import { readAllSteps, retryOutages } from "../../../shared/workflows/client/runs.ts";
import { type Run, RunState, type RunStep, type RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { awaitedSteps, waitsForAgent } from "../../../shared/workflows/contract/waiting.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { usageCells, usageTable } from "../../agents/format.ts";
import { Exit, wholeNumber } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";
import { indented, oneLine, tableWithHeader } from "../../core/output/text.ts";
import { ago } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { budgetQuestionLines } from "./budget.ts";
import { type OperatorFlag, OPERATOR_OPTION, withRuns } from "./connect.ts";
import { heldAgentsPrinter } from "./held-agents.ts";
import {
  followRun,
  formatDuration,
  printRun,
  runItem,
  stepResult,
  type Labeller,
  answerers,
  labellerFor,
  stepItem,
  stepLabel,
  stepState,
  waitingLines,
} from "./progress.ts";
import { questionAsker, takesKey } from "./questions.ts";
import { application } from "../../extension.ts";
import { loadStepViews } from "./load-step-views.ts";
import type { StepViews } from "./step-views.ts";
import { LOG_LIMIT_NOTICE, mayLackLines } from "../../../shared/workflows/contract/log-limit.ts";

type ListOptions = OperatorFlag & {
  status?: RunState[];
  name?: string;
  search?: string;
  schedule?: string;
  limit: number;
};
type ShowOptions = { follow?: boolean; verbose?: boolean; keys?: boolean; source?: boolean };

const MAX_PAGE = 200;
const BAR_WIDTH = 20;
const TASK_WIDTH = 50;
const PROBLEM_WIDTH = 100;

export function registerShow(run: Command): void {
  const listCommand = run
    .command("list")
    .description("List runs, newest first.")
    .addOption(new Option("--status <states...>", "only runs in these states").choices(RunState.options))
    .option("--name <text>", "only runs whose program name contains this text")
    .option("--search <text>", "only runs whose task or program name contains this text, in any case")
    .option("--schedule <name>", "only runs that this schedule started")
    .option("--limit <count>", "maximum number of runs", wholeNumber("--limit", 1, 1_000_000), 50)
    .option(...OPERATOR_OPTION);
  handle(listCommand, list);
  const showCommand = run
    .command("show <run>")
    .description("Show a run's timeline, and its result or what it is waiting for.")
    .option("-f, --follow", "show progress until the run ends")
    .option("--verbose", "with --follow: show the steps of a task from cotal do instead of its stages")
    .option("--keys", "show each step's key, for fork and migrate")
    .option("--source", "print the run's program instead");
  handle(showCommand, show);
}

function list(invocation: Invocation<ListOptions>): Promise<void> {
  const { options, out } = invocation;
  const { status: states, name, search, schedule, limit } = options;
  return withRuns(invocation, async (runs, _caller, session) => {
    const found: RunSummary[] = [];
    let cursor: string | undefined;
    do {
      const page = await runs.list({
        states,
        name,
        search,
        schedule,
        cursor,
        limit: Math.min(MAX_PAGE, limit - found.length),
      });
      found.push(...page.runs);
      ({ cursor } = page);
    } while (cursor !== undefined && found.length < limit);
    for (const run of found) out.item(runItem(run));
    const starters = found.map(({ startedBy }) => startedBy);
    const hasOthers = session !== undefined && starters.some((id) => !id.startsWith(`${session.me.principal.owner}.`));
    const label = await labellerFor({ session, out }, starters);
    const rows = found.map((run) =>
      [
        run.runId,
        run.task === undefined ? run.name : keepStart(run.task, TASK_WIDTH, "..."),
        run.continuedAs === undefined ? run.state : "continued",
        ago(Date.now(), run.createdAt) + (hasOthers ? ` by ${label(run.startedBy)}` : ""),
        keepStart(run.error?.message.split("\n", 1)[0] ?? "", PROBLEM_WIDTH, "..."),
      ].map(oneLine),
    );
    out.lines(...tableWithHeader(["run", "task", "state", "started", "problem"], rows));
    if (found.length === 0) out.note("No runs. Start one with: cotal run start FILE");
    if (cursor !== undefined) out.note("There are more runs. Raise --limit to see them.");
  });
}

function show(invocation: Invocation<ShowOptions>, runId = ""): Promise<Exit> {
  const { options, out } = invocation;
  return withRuns(invocation, async (runs, _caller, session) => {
    const context = { runs, session, target: invocation.target(), out };
    if (options.follow === true) {
      const followed = await retryOutages(() => runs.get(runId), {});
      const follow = await application?.follower();
      return follow?.(context, followed, runId, options.verbose === true) ?? followRun(context, runId);
    }
    const run = await runs.get(runId, { program: options.source });
    if (run.program !== undefined) {
      out.item(runItem(run), indented(run.program.source.replaceAll("\r\n", "\n").trimEnd(), 0));
      return Exit.Done;
    }
    const { steps } = await readAllSteps(runs, runId);
    const label = await labellerFor(context, [run.startedBy, run.cancelledBy ?? run.startedBy, ...answerers(steps)]);
    const views = await loadStepViews();
    printTimeline(out, run, steps, { withKeys: options.keys === true, nameOf: label, views });
    if (run.startedBy !== session?.me.id) out.lines(`Started by ${label(run.startedBy)}.`);
    const awaited = run.endedAt === undefined ? awaitedSteps(steps) : [];
    printRun(out, run, { waitingFor: awaited.map(({ key }) => key) }, label);
    const { question } = run.budget ?? {};
    const hasQuestions = question !== undefined || awaited.some((step) => waitsForAgent(step) || takesKey(step));
    const askQuestions = hasQuestions
      ? await questionAsker(context, runId, { budgetApproval: () => question?.id })
      : undefined;
    for (const step of awaited) {
      // A question that is asked here has its reports before it.
      if (askQuestions === undefined || !takesKey(step)) out.lines(...(await views.reports(context, runId, step)));
      out.lines(...waitingLines(runId, step, views));
    }
    if (session !== undefined) out.lines(...(await views.waits(session, runId, awaited)));
    if (question !== undefined) out.lines(...budgetQuestionLines(question));
    if (awaited.some(waitsForAgent)) await heldAgentsPrinter(session, runId, out, { withRequests: !askQuestions })();
    await askQuestions?.();
    const hint = views.hint(run);
    if (hint !== undefined) out.note(hint);
    if (run.stopping) out.lines("Its steps and agents are still being stopped.");
    return Exit.Done;
  });
}

type TimelineOptions = { readonly withKeys: boolean; readonly nameOf: Labeller; readonly views: StepViews };

function printTimeline(
  out: Output,
  run: Run,
  steps: readonly RunStep[],
  { withKeys, nameOf, views }: TimelineOptions,
): void {
  // A fork reuses steps of an earlier run, so its first step can have started before the fork was created.
  const from = Math.min(run.createdAt, steps[0]?.startedAt ?? Infinity);
  const to = Math.max(run.endedAt ?? Date.now(), from + 1);
  const column = (at: number): number => Math.min(BAR_WIDTH - 1, Math.floor(((at - from) / (to - from)) * BAR_WIDTH));
  const hasUsage = steps.some(({ usage }) => usage !== undefined);
  const rows = steps.map((step) => {
    const { startedAt, endedAt = to } = step;
    const bar = ""
      .padEnd(column(startedAt), "·")
      .padEnd(column(endedAt) + 1, "█")
      .padEnd(BAR_WIDTH, "·");
    const label = withKeys ? oneLine(step.key) : stepLabel(step);
    return [
      placeOf(step),
      label,
      stepState(out, step),
      bar,
      formatDuration(endedAt - startedAt),
      ...(step.usage ? usageCells(step.usage) : hasUsage ? ["", ""] : []),
      stepResult(step, nameOf, views),
    ];
  });
  for (const step of steps) out.item(stepItem(step));
  out.lines(
    ...tableWithHeader(
      ["line", "step", "state", "timeline", "took", ...(hasUsage ? ["tokens", "cost"] : []), "result"],
      rows,
    ),
  );
  if (mayLackLines(run.log)) out.note(LOG_LIMIT_NOTICE);
  for (const { text } of run.log) out.item({ kind: "log", text }, `log: ${indented(text, 5)}`);
  if (rows.length > 0) out.lines("");
  if (run.usage !== undefined) out.lines(...usageTable(run.usage), "");
}

/** A step in an imported file has that file's name before its line. */
function placeOf({ file, line }: RunStep): string {
  if (line === undefined) return "";
  return file === undefined ? String(line) : `${oneLine(basename(file))}:${line}`;
}
