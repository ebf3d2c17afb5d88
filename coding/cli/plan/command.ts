/** `cotal run plan`: shows or changes the tasks of a plan. */
import { type Command, Option } from "commander";
import { freeId, parseIds } from "../../contract/plan.ts";
import { Exit, UsageError } from "../../../cli/core/exit.ts";
import { examples } from "../../../cli/core/output/help.ts";
import { type Invocation, handle } from "../../../cli/program.ts";
import { withRuns } from "../../../cli/workflows/run/connect.ts";
import { PlanClient } from "./board.ts";
import { editInEditor } from "./editor.ts";
import { questionLines, questionsOf } from "./follow.ts";
import { printBoard } from "./table.ts";

type Options = {
  edit?: boolean;
  add?: string[];
  after?: string[];
  retry?: string[];
  drop?: string[];
  accept?: string[];
};

const collectIds = (text: string, earlier: string[] = []): string[] => [...earlier, ...parseIds(text)];

export function registerPlan(run: Command): void {
  const command = run
    .command("plan <run>")
    .description("Show the tasks of a run of cotal do --plan, or change them.")
    .addOption(
      new Option("--edit", "add, reword and drop tasks in $EDITOR").conflicts(["add", "retry", "drop", "accept"]),
    )
    .option("--add <task>", "add a task", (text: string, earlier: string[] | undefined) => [...(earlier ?? []), text])
    .option("--after <ids>", "the tasks that must land before the added one, comma-separated", collectIds)
    .option("--retry <ids>", "start failed or dropped tasks again", collectIds)
    .option("--drop <ids>", "give up tasks that wait or have failed; their dependents stay blocked", collectIds)
    .option("--accept <ids>", "count failed tasks as done without a change, so that their dependents start", collectIds)
    .addHelpText("after", examples("run plan RUN --retry api", 'run plan RUN --add "Update the README" --after api'));
  handle(command, showOrEdit);
}

function showOrEdit(invocation: Invocation<Options>, runId = ""): Promise<Exit> {
  const { options, out } = invocation;
  const { add, after = [], retry, drop, accept } = options;
  if (add === undefined && after.length > 0)
    throw new UsageError("--after needs --add", { next: "to change a task's dependencies, use --edit" });
  return withRuns(invocation, async (_runs, _caller, session) => {
    if (session === undefined) return Exit.Refused;
    const plan = new PlanClient(session, runId);
    if (options.edit === true) await editInEditor(plan, out);
    else if ((add ?? retry ?? drop ?? accept) !== undefined) {
      const ids = (await plan.read()).tasks.map(({ id }) => id);
      const added = add?.map((text) => {
        const id = freeId(ids);
        ids.push(id);
        return { id, text, check: "", after };
      });
      await plan.edit({ add: added, retry, drop, accept });
    }
    const board = await plan.read();
    printBoard(out, board);
    out.lines(...questionsOf(board).flatMap((question) => questionLines(board, question)));
    return Exit.Done;
  });
}
