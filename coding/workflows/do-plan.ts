/**
 * The workflow of `cotal do --plan`: prepare, agree on the tasks, run them, deliver. Each task is a child run of the
 * workflow of `cotal do`, and starts once its dependencies have landed.
 *
 * One branch owns the plan, and the others are workers that each run one child at a time. They use these signals:
 *   worker-N  the next task for a worker
 *   events    a task's result from a worker, its state from the task itself, or an edit from the user
 *   board     what has changed, for the CLI and the console
 */
import { reserveAgents } from "./lib/manager.ts";
import { deliver, describeUnlanded } from "./plan/delivery.ts";
import { type Input, readInput } from "./plan/input.ts";
import { agreeOnPlan, dismissPlanner } from "./plan/planning.ts";
import { prepare, removePlanWorktree } from "./plan/prepare.ts";
import { runTasks } from "./plan/scheduling.ts";
import { type Delivery, type Plan, newPlan, showOnBoard, tasksIn, workerTopics } from "./plan/state.ts";
import { work } from "./plan/workers.ts";

async function runPlan(input: Input): Promise<object> {
  const plan = newPlan(input);
  cotal.defer(() => cleanUp(plan), { name: "worktrees" });
  const base = await prepare(plan);

  await agreeOnPlan(plan);
  await dismissPlanner(plan);
  if (plan.hasReservedPlanner) await reserveAgents(0, base);
  plan.planner = null;
  plan.hasStarted = true;
  await showOnBoard({ phase: "running", ...(input.isIntegrated ? { integrationBranch: base.branch } : {}) });

  // The user's answer to the last question can add tasks.
  let delivery: Delivery | null = null;
  while (delivery === null) {
    await runTasks(plan, base);
    delivery = await deliver(plan);
  }
  await showOnBoard({ delivery });

  // A completed run must mean that nothing is left to do.
  const isComplete = plan.summaries.size > 0 && tasksIn(plan, "failed", "waiting").length === 0;
  assert(isComplete, `some tasks did not land.\n${describeUnlanded(plan)}`);
  return { ...delivery, tasks: Array.from(plan.tasks.values(), ({ id, state }) => ({ id, state })) };
}

async function cleanUp(plan: Plan): Promise<void> {
  await dismissPlanner(plan);
  await removePlanWorktree(plan);
}

const input = readInput();
const topics = workerTopics(input);
// Workers never return, so the plan's branch ends the race.
const { value: report } = await race(
  {
    plan: () => runPlan(input),
    workers: () => fanOut(topics, (topic) => work(input, topic), { name: "workers", key: (_topic, index) => index }),
  },
  { name: "tasks" },
);
cotal.output(report);
