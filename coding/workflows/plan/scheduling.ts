/** Gives each task to a worker once its dependencies have landed and a job is free. */
import type { Change } from "../lib/worktrees.ts";
import { handleEvent, receiveEvent } from "./events.ts";
import { contextOf, taskText } from "./prompts.ts";
import { MAX_WAITING, type Plan, findReadyTasks, taskWithId, updateTasks } from "./state.ts";
import { type PlanTask, titleOf } from "./tasks.ts";
import { isTaskAtUsageLimit } from "./usage-limits.ts";
import type { Assignment } from "./workers.ts";

/** Returns once no task is in progress and none can start. */
export async function runTasks(plan: Plan, base: Change): Promise<void> {
  findReadyTasks(plan);
  while (true) {
    await startReadyTasks(plan, base);
    if (plan.workers.every(({ taskId }) => taskId === null)) return;
    await handleEvent(plan, await receiveEvent(plan, "progress"));
  }
}

async function startReadyTasks(plan: Plan, base: Change): Promise<void> {
  while (plan.ready.length > 0 && hasFreeJob(plan)) {
    if (await isTaskAtUsageLimit(plan)) return;
    const task = plan.ready.shift();
    const worker = plan.workers.find(({ taskId }) => taskId === null);
    assert(task !== undefined && worker !== undefined, "the plan has a free job, but no free worker");
    const assignment = assignmentOf(plan, base, task);
    worker.taskId = task.id;
    await updateTasks(plan, [{ id: task.id, state: "working", error: null }]);
    await cotal.signal(worker.topic, assignment, { name: "start" });
  }
}

function hasFreeJob(plan: Plan): boolean {
  const states = plan.workers.flatMap(({ taskId }) => (taskId === null ? [] : [taskWithId(plan, taskId).state]));
  const working = states.filter((state) => state === "working");
  const waitingForUser = states.filter((state) => state === "needs-you");
  return working.length < plan.input.jobs && waitingForUser.length < MAX_WAITING;
}

function assignmentOf(plan: Plan, base: Change, task: PlanTask): Assignment {
  const { commitPrefix, isIntegrated, tasksAreIssues, givenTasks } = plan.input;
  // The user can add tasks, whose ids are not issues.
  const isIssue = tasksAreIssues && givenTasks?.some((given) => (given as { id?: unknown }).id === task.id);
  return {
    task: taskText(task),
    commitMessage: `${commitPrefix}${titleOf(task)}`,
    partOfPlan: {
      id: task.id,
      ...(isIssue === true ? { issue: Number(task.id) } : {}),
      context: contextOf(plan, task),
      goal: plan.input.goal,
      // Even if the user switches branches meanwhile, every task lands on the same one.
      from: { worktree: base.worktree, run: run().id, use: isIntegrated ? "branch" : "target" },
      integrationBranch: isIntegrated ? base.branch : null,
    },
  };
}
