/** Shows a plan until it ends, and on a terminal asks its questions and those of its tasks. */
import { type Approval, approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { readAllSteps, retryOutages } from "../../../shared/workflows/client/runs.ts";
import { titleOf } from "../../contract/plan.ts";
import { isActive } from "../../../shared/workflows/contract/shapes.ts";
import { answerLines } from "../../../cli/checkpoints/commands/approvals.ts";
import { Exit } from "../../../cli/core/exit.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import { hasKeyboard } from "../../../cli/workflows/run/keyboard.ts";
import { noteOnInterrupt } from "../../../cli/workflows/run/progress.ts";
import { askAbout } from "../../../cli/workflows/run/questions.ts";
import type { RunContext } from "../../../cli/workflows/run/step-views.ts";
import { changeTextIn } from "../../contract/question.ts";
import { checkpointOf } from "../../../cli/workflows/run/checkpoint-step.ts";
import { reportLines } from "../progress/report-lines.ts";
import { handleKey } from "../progress/keys.ts";
import { Screen } from "../progress/screen.ts";
import { type Board, type BoardTask, PlanClient } from "./board.ts";
import { formatChecklist } from "./checklist/format.ts";
import { editInEditor } from "./editor.ts";
import { planStagesReader } from "./stages.ts";
import { liveTable, printBoard } from "./table.ts";

type Context = RunContext & { readonly session: Session };
type Question = { readonly item: Approval; readonly task?: BoardTask };

const POLL_MS = 500;

export const questionsOf = ({ approvals, tasks }: Board): Question[] => [
  ...approvals.map((item) => ({ item })),
  ...tasks.flatMap((task) => task.approvals.map((item) => ({ item, task }))),
];

/** The question about a proposal has only the titles of its tasks. */
function introduction({ phase, tasks }: Board, { task }: Question): string[] {
  if (task !== undefined) return ["", oneLine(`Task ${task.id}: ${titleOf(task)}`)];
  const proposed = tasks.filter(({ state }) => state === "waiting");
  return phase === "proposed" ? ["", `  ${indented(formatChecklist(proposed).trimEnd(), 2)}`] : [];
}

export const questionLines = (board: Board, question: Question, reports: readonly string[] = []): string[] => [
  ...introduction(board, question),
  ...reports,
  `Waiting for you: ${indented(question.item.approval.prompt, 4)}`,
  ...answerLines(question.item),
];

async function ask(context: Context, plan: PlanClient, board: Board, question: Question): Promise<void> {
  const { out, session } = context;
  const { item, task } = question;
  const runId = task?.runs.at(-1) ?? board.run.runId;
  if (out.json || !hasKeyboard()) {
    const pending = out.json ? [] : (await readAllSteps(context.runs, runId, { state: "pending" })).steps;
    const reports = await reportLines(context, runId, checkpointOf(item, pending, changeTextIn));
    return out.item(
      { kind: "question", id: item.id, runId, task: task?.id, prompt: item.approval.prompt },
      ...questionLines(board, question, reports),
    );
  }
  out.lines(...introduction(board, question));
  const agents = board.agents.filter(({ run }) => run === runId);
  const isOwn = task === undefined && item.id !== board.run.budget?.question?.id;
  const edit = (): Promise<void> => editInEditor(plan, out);
  await askAbout({ ...context, runId, approvals: approvalsOf(session) }, item, agents, isOwn ? edit : undefined);
}

/** With `verbose` or `--json`, it shows only the table of tasks, without their stages. */
export async function followPlan(given: Context, runId: string, verbose: boolean): Promise<Exit> {
  const stopListening = noteOnInterrupt(given.out, runId);
  const screen = new Screen(given.out);
  const context = { ...given, out: screen.out };
  const { session, out } = context;
  const [plan, showTable, asked] = [new PlanClient(session, runId), liveTable(screen), new Set<string>()];
  const readStages = verbose || out.json ? undefined : planStagesReader(session, runId, screen);
  try {
    for (;;) {
      const board = await retryOutages(() => plan.read(), {});
      const { lines = [], tasks = [] } = (await readStages?.(board)) ?? {};
      if (!isActive(board.run.state)) {
        printBoard(out, board);
        if (board.run.state === "completed") return Exit.Done;
        if (board.phase === "running")
          out.note("Any work that has not landed is kept. List it with: cotal run worktree list");
        return Exit.Refused;
      }
      showTable(board, lines);
      const question = questionsOf(board).find(({ item }) => !asked.has(item.id));
      if (question !== undefined) {
        screen.release();
        await ask(context, plan, board, question).then(
          () => asked.add(question.item.id),
          (thrown: unknown) => out.error(toCotalError(thrown)),
        );
      }
      await handleKey(await screen.nextKey(POLL_MS), tasks, screen);
    }
  } finally {
    screen.close();
    stopListening();
  }
}
