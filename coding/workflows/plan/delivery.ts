/** Ends a plan once no task can run: asks about the tasks that have not landed, or about the integration branch. */
import { withoutClosing } from "../../contract/forge-text.ts";
import { asStepError } from "../lib/errors.ts";
import { landChange } from "../lib/land.ts";
import { firstLineOf, startOf } from "../lib/text.ts";
import { type Change, type Check, isEditedSince, testBranch } from "../lib/worktrees.ts";
import { askForApproval } from "./questions.ts";
import { type Delivery, type Plan, WORKTREE, tasksIn, updateTasks } from "./state.ts";
import { type PlanTask, changesOf, titleOf } from "./tasks.ts";

const FINISH = "finish without them";
const RETRY_FAILED = "retry the failed tasks";
const LAND_ANYWAY = "land anyway";

/** Returns null if the plan may have more to do. */
export async function deliver(plan: Plan): Promise<Delivery | null> {
  const hasLandedTasks = tasksIn(plan, "landed").length > 0;
  if (plan.input.isIntegrated && hasLandedTasks) return deliverIntegrationBranch(plan);
  return (await mayFinish(plan)) ? { landed: hasLandedTasks } : null;
}

async function mayFinish(plan: Plan): Promise<boolean> {
  if (tasksIn(plan, "failed", "waiting").length === 0) return true;
  const retry = tasksIn(plan, "failed").map(({ id }) => id);
  const choices = retry.length > 0 ? [FINISH, RETRY_FAILED] : [FINISH];
  const question = "These tasks have not landed. You can also edit the plan, or add a task with a note.";
  const answer = await askForApproval(plan, "unfinished", `${question}\n${describeUnlanded(plan)}`, { choices });
  if (answer?.choice === RETRY_FAILED) await updateTasks(plan, changesOf(plan.tasks, { retry }));
  return answer?.choice === FINISH;
}

async function deliverIntegrationBranch(plan: Plan): Promise<Delivery | null> {
  const { coder, check, pr } = plan.input;
  const change = await testBranch(WORKTREE, coder, check);
  const unlanded = describeUnlanded(plan);
  const missing = unlanded === "" ? "" : `\nThese tasks are not included:\n${unlanded}`;
  const question = `${pr ? "Open a pull request for" : "Land"} the plan's commits? A note becomes another task.`;
  if ((await askForApproval(plan, "accept", `${question}${missing}`, { change })) === null) return null;
  if (await isEditedSince(change)) {
    log("Your edits are now part of the plan's commits. They are tested again before you decide.");
    return null;
  }

  return landBranch(plan, change, missing, check);
}

/** Returns null if the plan may have more to do. */
async function landBranch(plan: Plan, change: Change, missing: string, check: Check): Promise<Delivery | null> {
  const result = await tryToLand(plan, change, missing, check);
  const tests = result.tests ?? change.evidence.tests?.after?.status ?? null;
  if (result.landed || result.url !== undefined || result.pushed !== undefined) return { ...result, tests };

  const detail = startOf([result.detail, ...(result.conflicts ?? [])].join("\n"), 1500);
  const advice = `Fix that, if necessary by rebasing ${change.branch} in its worktree, and retry.`;
  // The user may accept only a failure that the question about the change has shown.
  const isKnownFailure = result.reason === "check-failed" && (tests === "failed" || tests === "cannot-run");
  const choices = isKnownFailure && result.hook === undefined ? ["retry", LAND_ANYWAY] : ["retry"];
  const answer = await askForApproval(plan, "decide", `Landing failed: ${detail}\n${advice}`, { choices });
  if (answer?.choice !== LAND_ANYWAY || (await isEditedSince(change))) return null;
  return landBranch(plan, change, missing, null);
}

async function tryToLand(plan: Plan, change: Change, missing: string, check: Check): Promise<Cotal.LandResult> {
  const { goal, allowOldFailures, pr } = plan.input;
  const titles = tasksIn(plan, "landed").map((task) => `- ${titleOf(task)}`);
  const summary = startOf(`${goal}\n\n${titles.join("\n")}\n${missing}`, 4000);
  const destination = pr
    ? { via: "pr" as const, pullRequest: { title: titleOf({ text: withoutClosing(goal) }), summary } }
    : { check: check ?? undefined };
  try {
    return await landChange(change, destination, allowOldFailures);
  } catch (error) {
    return { landed: false, detail: asStepError(error).message };
  }
}

/** Returns a line for each task that has not landed. */
export function describeUnlanded(plan: Plan): string {
  const describe = (task: PlanTask): string =>
    `${task.id}: ${titleOf(task)} (${startOf(whyUnlanded(plan, task), 120)})`;
  return tasksIn(plan, "failed", "waiting", "dropped").map(describe).join("\n");
}

function whyUnlanded(plan: Plan, { state, error, after }: PlanTask): string {
  if (state === "waiting") return `blocked by ${after.filter((id) => !plan.summaries.has(id)).join(", ")}`;
  return state === "failed" ? `failed: ${firstLineOf(error ?? "")}` : state;
}
