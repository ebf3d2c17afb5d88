/** Has an agent work out a project's commands, by running the workflow `find-commands.ts`. */
import { z } from "zod";
import { shippedFile } from "../../../shared/core/shipped-files.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import { Exit } from "../../../cli/core/exit.ts";
import { followRun, printRun } from "../../../cli/workflows/run/progress.ts";
import type { Context } from "../task/task.ts";

/** `setup` is empty if the project needs none besides the inferred one. */
const Proposal = z.object({ setup: z.string().trim(), check: z.string().trim().min(1) });
export type Proposal = z.infer<typeof Proposal>;

type Request = BudgetOption & { readonly persona: string; readonly packagePath: string; readonly problem: string };

/** Returns undefined if the agent found no test command, after printing how its run ended. */
export async function askAgent({ session, target, out }: Context, request: Request): Promise<Proposal | undefined> {
  const { budget, ...input } = request;
  const runs = runsOf(session);
  const { runId } = await runs.start({
    ...readWorkflow(shippedFile("coding/workflows/find-commands.ts")),
    input,
    budget,
  });
  let proposal: Proposal | undefined;
  await followRun({ runs, session, target, out }, runId, (run) => {
    proposal = Proposal.safeParse(run.output).data;
    if (proposal === undefined) printRun(out, run);
    return Exit.Done;
  });
  return proposal;
}
