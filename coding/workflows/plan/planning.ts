/** Has the planner propose tasks, until the user agrees to them. */
import { asStepError } from "../lib/errors.ts";
import { reserveAgents } from "../lib/manager.ts";
import { startOf } from "../lib/text.ts";
import { prepareWorktree, tryToRemoveWorktree } from "../lib/worktrees.ts";
import { plannerPrompt, readingRequest, refusedPlanPrompt, revisionRequest } from "./prompts.ts";
import { askUser } from "./questions.ts";
import { type Plan, replaceTasks, showOnBoard, tasksIn } from "./state.ts";
import { type TaskDefinition, readPlan, titleOf } from "./tasks.ts";

const MAX_PROPOSALS = 3;
const PLANNER_WORKTREE = "planner";

/** Returns once the user has approved the plan. Fails the run if the user declines it without a note. */
export async function agreeOnPlan(plan: Plan): Promise<void> {
  const { document } = plan.input;
  const firstRequest = document === null ? "" : readingRequest(document);
  if (plan.tasks.size === 0) await replaceTasks(plan, await propose(plan, firstRequest));
  while (true) {
    const tasks = tasksIn(plan, "waiting").map(({ id, text, check, after }) => ({ id, text, check, after }));
    const answer = await askUser(plan, "plan", questionAbout(plan, tasks));
    if (answer === null) continue;
    if (answer.approved) return;
    assert(answer.note !== "", "you declined the plan");
    await revise(plan, revisionRequest(tasks, answer.note));
  }
}

function questionAbout(plan: Plan, tasks: readonly TaskDefinition[]): string {
  const decision = plan.input.isIntegrated
    ? "You decide once more, on all its changes together."
    : "You decide on each change.";
  const lines = tasks.map((task) => {
    const dependencies = task.after.length > 0 ? ` (after ${task.after.join(", ")})` : "";
    return `${task.id}: ${titleOf(task)}${dependencies}`;
  });
  // The warnings come last, where a long plan does not push them off the screen.
  const { warnings } = plan.input;
  const ending = warnings.length === 0 ? [] : ["", "Before you decide:", ...warnings];
  return [`Start this plan? ${decision}`, ...lines, ...ending].join("\n");
}

/** If the planner fails, the plan stays as it was. */
async function revise(plan: Plan, request: string): Promise<void> {
  await showOnBoard({ phase: "planning" });
  try {
    await replaceTasks(plan, await propose(plan, request));
  } catch (error) {
    plan.notice = `The plan was not revised: ${startOf(asStepError(error).message, 500)}\n`;
    await showOnBoard({ phase: "proposed" });
  }
}

async function propose(plan: Plan, request: string): Promise<TaskDefinition[]> {
  const planner = plan.planner ?? (await startPlanner(plan));
  let prompt = plannerPrompt(plan.input.goal, request);
  for (let attempt = 1; ; attempt += 1) {
    const answer = await ask(planner, { name: "propose", prompt, schema: { tasks: "array" }, attempts: 3 });
    try {
      const tasks = readPlan(answer.tasks);
      const unchecked = tasks.find(({ check }) => check === "");
      assert(unchecked === undefined, `task ${unchecked?.id} has no check`);
      return tasks;
    } catch (error) {
      const { message } = asStepError(error);
      assert(attempt < MAX_PROPOSALS, `the planner gave no valid plan: ${message}`);
      prompt = refusedPlanPrompt(message);
    }
  }
}

/** Its worktree is discarded, so nothing that it might write can land. */
async function startPlanner(plan: Plan): Promise<Cotal.Agent> {
  const { planner: persona, route } = plan.input;
  plan.hasReservedPlanner = true;
  await reserveAgents(1, plan.base);
  await prepareWorktree(PLANNER_WORKTREE, persona, route);
  const planner = await spawn(persona, { name: "planner", worktree: PLANNER_WORKTREE });
  plan.planner = planner;
  return planner;
}

export async function dismissPlanner(plan: Plan): Promise<void> {
  if (plan.planner === null) return;
  await cotal.despawn(plan.planner);
  await tryToRemoveWorktree(PLANNER_WORKTREE);
}
