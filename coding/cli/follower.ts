/** Chooses how `cotal run show --follow` shows a task, a plan or a review. */
import { PLAN_WORKFLOW } from "../contract/plan.ts";
import { REVIEW_WORKFLOW, isTaskRun } from "../contract/task.ts";
import { reportRun } from "../../cli/workflows/run/progress.ts";
import type { FollowRun } from "../../cli/workflows/run/step-views.ts";
import { followPlan } from "./plan/follow.ts";
import { followTask } from "./progress/follow.ts";
import { reportReview } from "./review/report.ts";

export const followStages: FollowRun = (context, run, runId, verbose) => {
  const { session, out } = context;
  if (run.name === PLAN_WORKFLOW && session) return followPlan({ ...context, session }, runId, verbose);
  if (run.name === REVIEW_WORKFLOW)
    return followTask(context, runId, { verbose, reportEnd: (ended) => reportReview(out, ended) });
  return isTaskRun(run)
    ? followTask(context, runId, { verbose, reportEnd: (ended) => reportRun(out, ended) })
    : undefined;
};
