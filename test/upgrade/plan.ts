/** A `cotal do --plan` run that is upgraded between its two tasks. The project needs `PLANNED_PERSONA`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { git } from "../support/changes/repository.ts";
import type { Item } from "../support/programs/cli.ts";
import { type Cli, POLL, approvalFrom, follow, start } from "./release.ts";

/** Tells the coder to run `script`, and to use `id` as the commit's subject. */
const instructions = (id: string, script: string) => `PLAN ${JSON.stringify({ turns: [script], messages: [id] })}`;

const CHECKLIST = `# Two files

- [ ] Write one
  ${instructions("one", "echo planned > one.txt")}
  id: one
- [ ] Copy it (after: one)
  ${instructions("two", "cp one.txt two.txt")}
  id: two
`;

type WaitingPlan = { readonly runId: string; readonly firstQuestion: Item };

async function tasksOf(cli: Cli, runId: string) {
  return (await cli.json("run", "plan", runId)).filter(({ kind }) => kind === "task");
}

/** Each task has a run of its own, which asks about its change. */
async function questionAbout(cli: Cli, runId: string, id: string) {
  let task: Item | undefined;
  const find = async () => (task = (await tasksOf(cli, runId)).find((each) => each["id"] === id));
  await expect.poll(find, POLL).toMatchObject({ state: "needs-you" });
  const [taskRunId] = (task?.["runs"] ?? []) as string[];
  return approvalFrom(cli, `run ${taskRunId}`);
}

/** The first task's change waits for approval, and the second task has not started. */
export async function leavePlanWaiting(cli: Cli): Promise<WaitingPlan> {
  const file = join(cli.home, "tasks.md");
  writeFileSync(file, CHECKLIST);
  const agents = ["--coder", "planned", "--reviewer", "planned"];
  const runId = await start(cli, "do", "--plan", "--file", file, ...agents, "--check", "test -f one.txt");
  await cli.json("approve", String((await approvalFrom(cli, `run ${runId}`))["id"]));
  const firstQuestion = await questionAbout(cli, runId, "one");
  expect(await tasksOf(cli, runId)).toMatchObject([{ id: "one" }, { id: "two", state: "waiting", runs: [] }]);
  return { runId, firstQuestion };
}

export async function expectPlanCompletes(cli: Cli, { runId, firstQuestion }: WaitingPlan) {
  const before = git(cli.project, "rev-parse", "main");
  expect(await questionAbout(cli, runId, "one")).toMatchObject(firstQuestion);
  await cli.json("approve", String(firstQuestion["id"]));
  await cli.json("approve", String((await questionAbout(cli, runId, "two"))["id"]));
  expect(await follow(cli, runId)).toMatchObject({ state: "completed" });
  expect(git(cli.project, "log", "--reverse", "--format=%s", `${before}..main`)).toBe("one\ntwo");
  expect(git(cli.project, "show", "main:two.txt")).toBe("planned");
}
