/** The page of a task, a plan or a review. */
import type { VNode } from "preact";
import type { Run } from "../../../shared/workflows/client/index.ts";
import { PLAN_WORKFLOW } from "../../contract/plan.ts";
import { REVIEW_WORKFLOW, isTaskRun } from "../../contract/task.ts";
import { useModule } from "../../../console/web/approvals/on-demand.ts";
import { Loaded } from "../../../console/web/ui/elements.tsx";

export const isPlan = ({ name }: Run): boolean => name === PLAN_WORKFLOW;

export const hasStages = (run: Run): boolean => isTaskRun(run) || run.name === REVIEW_WORKFLOW || isPlan(run);

export function RunDetails({ run }: { run: Run }): VNode {
  const { runId, name, state } = run;
  return (
    <>
      {isPlan(run) && <LoadedBoard run={run} />}
      {name === REVIEW_WORKFLOW && state === "completed" && <LoadedReview runId={runId} />}
      {hasStages(run) && <LoadedStages runId={runId} />}
    </>
  );
}

function LoadedBoard({ run }: { run: Run }): VNode {
  return <Loaded live={useModule(() => import("./board.tsx"))}>{({ Board }) => <Board run={run} />}</Loaded>;
}

function LoadedReview({ runId }: { runId: string }): VNode {
  const live = useModule(() => import("./review/finished-review.tsx"));
  return <Loaded live={live}>{({ FinishedReview }) => <FinishedReview runId={runId} />}</Loaded>;
}

function LoadedStages({ runId }: { runId: string }): VNode {
  return <Loaded live={useModule(() => import("./stages.tsx"))}>{({ Stages }) => <Stages runId={runId} />}</Loaded>;
}
