/**
 * `plan`: independent tasks with `--jobs 4` against `--jobs 1`, from the approval to the end of the run. The coders
 * sleep, so both sides run at once, each on its own space. PLAN_TASKS, PLAN_SECONDS and PLAN_ROUNDS change the size.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { scriptedTask, startPlanProject } from "../../coding/support/plans.ts";
import { type Report, benchLine } from "../support/line.ts";
import { sized } from "../support/rounds.ts";

const size = (name: string, usual: number): number => Number(process.env[`PLAN_${name}`] ?? usual);

async function secondsWith(
  project: Awaited<ReturnType<typeof startPlanProject>>,
  jobs: number,
  round: number,
): Promise<number> {
  const ids = Array.from({ length: size("TASKS", sized(8, 12)) }, (_, n) => `t${round}-${n}`);
  const tasks = ids.map((id) =>
    scriptedTask(id, [], `sleep ${size("SECONDS", sized(10, 20))}; echo ${id} > ${id}.txt`),
  );
  const { runId, question } = await project.start(tasks, "--jobs", String(jobs));
  await question("Start this plan?");
  const [runs, start] = [runsOf(project.session), performance.now()];
  for (; (await runs.get(runId)).endedAt === undefined; await sleep(200))
    for (const approval of await project.approvals.list()) await project.approvals.approve(approval);
  const seconds = (performance.now() - start) / 1000;
  const landed = project.subjects("main").filter((subject) => ids.includes(subject)).length;
  if (landed !== ids.length) throw new Error(`${landed} of ${ids.length} tasks landed`);
  console.error(`round ${round}, --jobs ${jobs}: ${seconds.toFixed(1)} s`);
  return seconds;
}

export async function plan(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const open = async () => cleanup.adopt(await startPlanProject(), ({ stop }) => stop());
  const [parallel, serial] = [await open(), await open()];
  const rounds: [number, number][] = [];
  for (let round = 1; round <= size("ROUNDS", 1); round += 1)
    rounds.push(await Promise.all([secondsWith(parallel, 4, round), secondsWith(serial, 1, round)]));
  const metric = {
    metric: "a plan with --jobs 4",
    unit: "s",
    aim: sized(undefined, "at most 0.4×"),
    note: "bare: with --jobs 1",
  };
  report(
    benchLine(
      "plan",
      metric,
      rounds.map(([four]) => four),
      rounds.map(([, one]) => one),
    ),
    metric,
  );
}
