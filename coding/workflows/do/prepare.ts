/** The stage "prepare". No agent is paid until the tests are known to run, and a pull request to be possible. */
import { reserveManager } from "../lib/manager.ts";
import { excerptOf } from "../lib/text.ts";
import { type Change, prepareAndTestBase, prepareWorktree, runQuickCheck, takeOverChange } from "../lib/worktrees.ts";
import { type Task, routeOf, worktreeOf } from "./input.ts";
import { reportToPlan } from "./part-of-plan.ts";
import { firstPrompt } from "./prompts.ts";

/** Creates the first coder's worktree. Returns the commit that it starts from, with the result of the tests there. */
export async function prepare(task: Task): Promise<Change> {
  await reportToPlan(task, "working");
  await reserveManager({
    repository: task.repository,
    agents: task.coders.length + 1,
    personas: [...task.coders.map(({ coder }) => coder), task.reviewer],
    check: task.check,
    beside: task.partOfPlan?.from.run ?? task.earlier.change?.run,
  });
  if (task.pr) await assertCanOpenPullRequest(task);
  const origin = task.partOfPlan === null ? routeOf(task) : { from: task.partOfPlan.from };
  const worktree = worktreeOf(task, 0);
  const base = await prepareAndTestBase(worktree, task.coder, origin, task.check);
  assertCanRun(base, task.checkLabel);
  for (const { name, label } of task.quickChecks) assertCanRun(await runQuickCheck(worktree, base, name), label);
  return base;
}

function assertCanRun(base: Change, label: string | null): void {
  const before = base.evidence.tests?.before;
  if (before?.status !== "cannot-run") return;
  assert(false, `the tests cannot run (${label}): ${before.reason}\n${excerptOf(before.output, 500)}`);
}

async function assertCanOpenPullRequest({ follow, coder }: Task): Promise<void> {
  await cotal.call("manager", "repository", { via: "pr", follow, persona: coder }, { name: "repository" });
}

/** Gives one of the task's coders its worktree, with the work of the earlier task. Returns its first prompt. */
export async function prepareCoder(task: Task, base: Change, index: number, persona: string): Promise<string> {
  const worktree = worktreeOf(task, index);
  // `prepare` has created the first worktree.
  if (index > 0) await prepareWorktree(worktree, persona, routeOf(task));
  const conflicts =
    task.earlier.change === undefined ? [] : await takeOverChange(worktree, task.earlier.change, task.pr);
  return firstPrompt(task, base, conflicts);
}
