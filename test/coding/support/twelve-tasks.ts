/** Many tasks at once, for the tests of the managers' queue. */
import { expect } from "vitest";
import { chooseWorkflow } from "../../../coding/cli/task/workflow.ts";
import type { Machines } from "./machines.ts";
import { scriptedTask } from "./plans.ts";

/** Starts the runs of `cotal do --pr` at the same moment, which separate commands would not. */
export function startCopies({ runs, root }: Machines, count: number): Promise<string[]> {
  const { source } = chooseWorkflow(root, undefined);
  const start = async (_: unknown, index: number): Promise<string> => {
    const input = { task: scriptedTask(`copy${index}`).text, repository: "alice/shop", pr: true };
    return (await runs.start({ source, name: "do", input })).runId;
  };
  return Promise.all(Array.from({ length: count }, start));
}

/** Two managers each have four slots, and a task needs two. `onStarted` is called once the runs exist. */
export async function expectTwelveTasksToFinish(
  space: Machines,
  timeout: number,
  onStarted?: () => void,
): Promise<void> {
  const machines = await Promise.all([1, 2].map(() => space.addMachine({ COTAL_MANAGER_CAPACITY: "4" })));
  const runs = await startCopies(space, 12);
  onStarted?.();
  let mostAgents = 0;
  const questions = new Set<string>();
  const approveAndCountUnfinished = async (): Promise<number> => {
    const { managers } = await space.agents.managers();
    mostAgents = Math.max(mostAgents, ...managers.map(({ agents }) => agents));
    for (const { id, approval } of await space.approvals.list()) {
      questions.add(approval.prompt);
      await space.approvals.approve(id);
    }
    const current = await Promise.all(runs.map((run) => space.runs.get(run)));
    return current.filter(({ endedAt }) => endedAt === undefined).length;
  };
  await expect.poll(approveAndCountUnfinished, { timeout, interval: 2000 }).toBe(0);

  for (const run of runs) {
    await space.complete(run);
    expect(await space.pullsOf(run)).toHaveLength(1);
  }
  expect([...questions].filter((prompt) => !prompt.includes("Open a pull request"))).toEqual([]);
  expect(mostAgents).toBe(4);
  expect(machines.map(({ hasBranchOf }) => runs.some(hasBranchOf))).toEqual([true, true]);
}
