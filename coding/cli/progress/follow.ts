/** Shows a task's stages until its run ends or pauses. On a terminal, it also takes keys and asks the run's questions. */
import type { Session } from "../../../shared/sdk/session/types.ts";
import { budgetEvents, readAllSteps, retryOutages } from "../../../shared/workflows/client/runs.ts";
import { type Run, type RunStep, isActive } from "../../../shared/workflows/contract/shapes.ts";
import { takesAnswer, waitsForAgent } from "../../../shared/workflows/contract/waiting.ts";
import type { Exit } from "../../../cli/core/exit.ts";
import { indented } from "../../../cli/core/output/text.ts";
import { budgetQuestionLines } from "../../../cli/workflows/run/budget.ts";
import { heldAgentsPrinter } from "../../../cli/workflows/run/held-agents.ts";
import { followRun, noteOnInterrupt, waitingLines } from "../../../cli/workflows/run/progress.ts";
import { questionAsker, takesKey } from "../../../cli/workflows/run/questions.ts";
import type { RunContext } from "../../../cli/workflows/run/step-views.ts";
import { reportLines } from "./report-lines.ts";
import { TaskClient, type TaskState } from "./client.ts";
import { handleKey } from "./keys.ts";
import { keysLine } from "./lines.ts";
import { StagePrinter, layoutOf } from "./printer.ts";
import { Screen } from "./screen.ts";
import { STEP_VIEWS } from "./step-views.ts";

type Context = RunContext & { readonly session: Session };

const POLL_MS = 300;
const AGENT_POLL_MS = 2000;
const MAX_DETAIL_LINES = 8;

/** Returns the command's exit code. With `verbose` or `--json`, it prints the run's journal instead. */
export async function followTask(
  context: RunContext,
  runId: string,
  { verbose, reportEnd }: { readonly verbose: boolean; readonly reportEnd: (run: Run) => Exit },
): Promise<Exit> {
  const { session, out } = context;
  if (verbose || out.json || session === undefined) return followRun(context, runId, reportEnd);
  const stopListening = noteOnInterrupt(out, runId);
  const screen = new Screen(out);
  const run = await showStages({ ...context, session, out: screen.out }, runId, screen).finally(() => {
    screen.close();
    stopListening();
  });
  if (run.continuedAs === undefined) return reportEnd(run);
  out.lines(`Continued as run ${run.continuedAs}.`);
  return followTask(context, run.continuedAs, { verbose, reportEnd });
}

async function showStages(context: Context, runId: string, screen: Screen): Promise<Run> {
  const client = new TaskClient(context.session, runId);
  const printer = new StagePrinter(context.session, screen);
  const attendToQuestions = await questionHandler(context, runId);
  for (;;) {
    const progress = await retryOutages(() => client.read(), {});
    const { run } = progress;
    await printer.printFinal(progress);
    if (!isActive(run.state) || run.continuedAs !== undefined) return run;
    await attendToQuestions(progress);
    screen.draw([...printer.liveLines(progress, MAX_DETAIL_LINES), keysLine([progress], layoutOf(screen))]);
    await handleKey(await screen.nextKey(POLL_MS), [{ id: runId, client, progress }], screen);
  }
}

/** Returns a function that asks the run's open questions, or says how to answer those that cannot be asked here. */
async function questionHandler(context: Context, runId: string): Promise<(state: TaskState) => Promise<void>> {
  const { runs, session, out } = context;
  let budget: Run["budget"];
  let pending: readonly RunStep[] = [];
  let agentsReadAt = -Infinity;
  const explained = new Set<string>();
  const askQuestions = await questionAsker(context, runId, {
    // The stages before a checkpoint are printed before its question.
    isAnnounced: () => pending.some(takesKey),
    budgetApproval: () => budget?.question?.id,
  });
  const printHeldAgents = heldAgentsPrinter(session, runId, out, { withRequests: askQuestions === undefined });

  const printBudgetNews = (now: Run["budget"]): void => {
    for (const event of budgetEvents(budget, now)) {
      if (event.approval === undefined) out.lines(indented(event.text, 2));
      else if (askQuestions === undefined)
        out.lines(...budgetQuestionLines({ id: event.approval, prompt: event.text }));
    }
    budget = now;
  };
  const explain = async (step: RunStep): Promise<void> => {
    explained.add(step.key);
    // Only a full read has the step's prompt. If that fails, the hint is printed without it.
    const read = await readAllSteps(runs, runId, { state: "pending" }).catch(() => undefined);
    const full = read?.steps.find(({ key }) => key === step.key);
    if (read !== undefined && full === undefined) return;
    if (askQuestions === undefined || full === undefined || !takesKey(full))
      out.lines(...(await reportLines(context, runId, full)), ...waitingLines(runId, full ?? step, STEP_VIEWS));
  };

  return async ({ run, steps }) => {
    pending = steps.filter(({ state }) => state === "pending");
    printBudgetNews(run.budget);
    for (const step of pending.filter((each) => takesAnswer(each) && !explained.has(each.key))) await explain(step);
    const hasAgents = pending.some(waitsForAgent);
    if (hasAgents && performance.now() - agentsReadAt >= AGENT_POLL_MS) {
      await printHeldAgents();
      agentsReadAt = performance.now();
    }
    if (hasAgents || budget?.question !== undefined || pending.some(takesKey)) await askQuestions?.();
  };
}
