/** The subcommands of `cotal run` for tasks and plans. */
import type { Command } from "commander";
import { registerPlan } from "../plan/command.ts";
import { followPlan } from "../plan/follow.ts";
import { followTask } from "../progress/follow.ts";
import { reportReview } from "../review/report.ts";
import { registerTaskTriggers } from "../triggers/commands.ts";
import { PLAN_WORKFLOW } from "../../contract/plan.ts";
import { REVIEW_WORKFLOW, isTaskRun } from "../../contract/task.ts";
import { reportRun } from "../../../cli/workflows/run/progress.ts";
import { type FollowRun, setOwnFollower } from "../../../cli/workflows/run/show.ts";
import { registerDiff } from "./diff.ts";
import { registerWorktree } from "./worktree.ts";
import "../progress/step-views.ts";

export function extendRun(run: Command): void {
  setOwnFollower(followStages);
  registerPlan(run);
  registerDiff(run);
  registerWorktree(run);
  for (const command of run.commands) if (command.name() === "trigger") registerTaskTriggers(command);
}

const followStages: FollowRun = (context, run, runId, verbose) => {
  const { session, out } = context;
  if (run.name === PLAN_WORKFLOW && session) return followPlan({ ...context, session }, runId, verbose);
  if (run.name === REVIEW_WORKFLOW)
    return followTask(context, runId, { verbose, reportEnd: (ended) => reportReview(out, ended) });
  return isTaskRun(run)
    ? followTask(context, runId, { verbose, reportEnd: (ended) => reportRun(out, ended) })
    : undefined;
};
