/** Prints a plan as a table, once or live. */
import { describeCheckoutNeeds } from "../../contract/checkout-needs.ts";
import { titleOf } from "../../contract/plan.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { formatCost } from "../../../cli/agents/format.ts";
import type { Item, Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine, tableWithHeader } from "../../../cli/core/output/text.ts";
import { budgetLines } from "../../../cli/workflows/run/budget.ts";
import { runItem } from "../../../cli/workflows/run/progress.ts";
import type { Screen } from "../progress/screen.ts";
import type { Board, BoardTask } from "./board.ts";

/** A terminal that is too short for all tasks shows the first of these states. */
const STYLES = {
  "needs-you": "yellow",
  working: "bold",
  failed: "red",
  waiting: "dim",
  landed: "green",
  accepted: "green",
  dropped: "dim",
} as const;
const HEADER = ["id", "state", "task", "cost", "detail"];
const TEXT_WIDTH = 40;

const taskItem = ({ approvals, ...task }: BoardTask): Item => ({
  kind: "task",
  ...task,
  approvals: approvals.map(({ id }) => id),
});

const cellsOf = (out: Output, task: BoardTask): string[] => [
  oneLine(task.id),
  out.style(STYLES[task.state], task.state.replace("-", " ")),
  oneLine(keepStart(titleOf(task), TEXT_WIDTH, "...")),
  task.usage === undefined ? "" : formatCost(task.usage.cost),
  oneLine(keepStart(task.detail.split("\n", 1)[0] ?? "", 2 * TEXT_WIDTH, "...")),
];

const tableOf = (out: Output, tasks: readonly BoardTask[]): string[] =>
  tableWithHeader(
    HEADER,
    tasks.map((task) => cellsOf(out, task)),
  );

const footerOf = ({ summary, usage, run }: Board): string[] =>
  [summary, ...(usage === undefined ? [] : [`Cost: ${formatCost(usage.cost)}`]), ...budgetLines(run.budget)].map(
    oneLine,
  );

/** For a plan that has ended, this is its report. */
export function printBoard(out: Output, board: Board): void {
  const { tasks, summary, usage, integrationBranch, delivery } = board;
  const { log: _log, ...run } = board.run;
  for (const task of tasks) out.item(taskItem(task));
  const isDelivered = integrationBranch === undefined || delivery?.landed === true;
  const notLanded = tasks.filter(({ state }) => (state === "landed" ? !isDelivered : state !== "accepted"));
  const lines = [...tableOf(out, tasks), ...footerOf(board), ...describeCheckoutNeeds(delivery?.checkoutNeeds)];
  const isProposed = delivery?.url !== undefined;
  const missing = notLanded.filter(({ state }) => state !== "landed" || !isProposed);
  if (run.endedAt !== undefined && missing.length > 0) {
    const describe = (task: BoardTask): string =>
      `${task.id}: ${titleOf(task)}: ${task.detail || (task.state === "waiting" ? "not started" : task.state)}`;
    lines.push(
      isProposed ? "Not in the pull request:" : "Not landed:",
      ...missing.map((task) => `  ${indented(describe(task).trim(), 6)}`),
    );
  }
  if (run.error !== undefined || run.state === "cancelled") {
    const verb = run.state === "failed" ? "failed" : `is ${run.state}`;
    lines.push(
      out.style("red", oneLine(`The run ${verb}: ${run.error?.message.split("\n", 1)[0] ?? `by ${run.cancelledBy}`}`)),
    );
  }
  out.item({ ...runItem(run), summary, usage, integrationBranch, notLanded: notLanded.map(({ id }) => id) }, ...lines);
}

/**
 * Returns a function that redraws the table above some other lines on a terminal, and elsewhere prints each task whose
 * state changes.
 */
export function liveTable(screen: Screen): (board: Board, below: readonly string[]) => void {
  const { out } = screen;
  const states = new Map<string, string>();
  const redraw = (board: Board, below: readonly string[]): void => {
    const [footer, order] = [[...footerOf(board), ...below], Object.keys(STYLES)];
    const room = Math.max(1, screen.rows - footer.length - 2);
    const hidden = board.tasks.length - room;
    const urgent = board.tasks.toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state)).slice(0, room);
    const rows = hidden > 0 ? [...tableOf(out, urgent), `and ${hidden} more`] : tableOf(out, board.tasks);
    screen.draw([...rows, ...footer]);
  };
  const printChanges = ({ tasks }: Board): void => {
    for (const task of tasks.filter(({ id, state }) => states.get(id) !== state)) {
      states.set(task.id, task.state);
      out.item(taskItem(task), cellsOf(out, task).filter(Boolean).join("  "));
    }
  };
  return (board, below) => (screen.isLive ? redraw(board, below) : printChanges(board));
}
