/** Finds a project's earlier plans, and what they have done. */
import { z } from "zod";
import { PLAN_WORKFLOW, type PlanTask, titleOf } from "../../contract/plan.ts";
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import { type Board, PlanClient } from "./board.ts";

/** Each has to be read with its program, so the search is limited. */
const MAX_PLANS = 50;

/** A stored plan's input can have only `task`, which is the goal. */
const PlanInput = z.object({
  task: z.string(),
  file: z.string().optional(),
  project: z.string().optional(),
  taskInput: z.object({ repository: z.string().optional() }).optional(),
});
type EarlierPlan = { readonly run: Run; readonly input: z.infer<typeof PlanInput> };

/** `outcome` completes "already", as in "already landed". */
export type FinishedTask = Pick<PlanTask, "id" | "text"> & { readonly outcome: string };

/** Yields the newest first, and none that started before `since`, which is in epoch milliseconds. */
async function* earlierPlans(session: Session, project: string | undefined, since = 0): AsyncGenerator<EarlierPlan> {
  const runs = runsOf(session);
  let cursor: string | undefined;
  let count = 0;
  do {
    const page = await runs.list({ name: PLAN_WORKFLOW, cursor });
    for (const { runId, createdAt } of page.runs.filter(({ parent }) => parent === undefined)) {
      count += 1;
      if (count > MAX_PLANS || createdAt < since) return;
      const run = await runs.get(runId, { program: true });
      const input = PlanInput.safeParse(run.program?.input).data;
      const isElsewhere = project !== undefined && input?.project !== undefined && input.project !== project;
      if (input !== undefined && !isElsewhere) yield { run, input };
    }
    ({ cursor } = page);
  } while (cursor !== undefined);
}

/** Returns the caller's latest plan, unless it started before `since`. */
export async function latestPlanSince(
  session: Session,
  project: string | undefined,
  since: number,
): Promise<Run | undefined> {
  for await (const { run } of earlierPlans(session, project, since)) if (run.startedBy === session.me.id) return run;
  return undefined;
}

/** Returns the tasks that earlier plans from the same file have finished. */
export async function finishedTasks(
  session: Session,
  project: string | undefined,
  { file, goal, repository }: { readonly file: string; readonly goal: string; readonly repository: string | undefined },
): Promise<FinishedTask[]> {
  const finished: FinishedTask[] = [];
  for await (const { run, input } of earlierPlans(session, project)) {
    const isSameFile = isPlanOfFile(input, file, goal);
    // The workspaces of different repositories can have the same path.
    const { repository: its = repository } = input.taskInput ?? {};
    if (isSameFile && isSameRepository(its ?? "", repository ?? ""))
      finished.push(...finishedIn(await new PlanClient(session, run.runId).read()));
  }
  return finished;
}

type Finishable = Pick<Board, "integrationBranch" | "delivery"> & {
  readonly run: Pick<Run, "runId">;
  readonly tasks: readonly Pick<Board["tasks"][number], "id" | "text" | "state">[];
};

/** Work that is only on an integration branch does not count, because no other plan starts from it. */
export function finishedIn({ run, tasks, integrationBranch, delivery }: Finishable): FinishedTask[] {
  const isOnBranch = integrationBranch === undefined || delivery?.landed === true;
  if (!isOnBranch && delivery?.url === undefined) return [];
  const landed = isOnBranch ? `landed in run ${run.runId}` : `included in the pull request ${delivery?.url}`;
  const accepted = `accepted without a change in run ${run.runId}`;
  return tasks.flatMap(({ id, text, state }) => {
    if (state !== "landed" && state !== "accepted") return [];
    return { id, text, outcome: state === "landed" ? landed : accepted };
  });
}

/** Tasks are the same if their titles are. Where a file repeats a title, such as "Run the tests", the ids decide. */
export function isSameTask(
  task: Pick<PlanTask, "id" | "text">,
  earlier: FinishedTask,
  all: readonly Pick<PlanTask, "text">[],
): boolean {
  if (titleOf(task) !== titleOf(earlier)) return false;
  return task.id === earlier.id || all.filter((each) => titleOf(each) === titleOf(task)).length === 1;
}

/** A plan that has not recorded its file is known by its goal. */
function isPlanOfFile(input: z.infer<typeof PlanInput>, file: string, goal: string): boolean {
  return input.file === undefined ? input.task === goal : input.file === file;
}
