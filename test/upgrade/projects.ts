/** Projects, changes, plans, budgets, triggers and limits that a release left behind continue in this version. */
import { once } from "node:events";
import { globSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type Item, matching, withDaemons } from "../support/programs/cli.ts";
import { PLANNED_PERSONA } from "../support/agents/coding-agent.ts";
import { commitFiles, createRepository, git } from "../support/changes/repository.ts";
import { deliverAsGitHub, issueOpened } from "../webhooks/support/webhooks.ts";
import { expectPlanCompletes, leavePlanWaiting } from "./plan.ts";
import {
  CHECKOUT,
  type Cli,
  POLL,
  NEWEST_RELEASE,
  THIRD_RELEASE,
  approvalFrom,
  cliAt,
  follow,
  installRelease,
  last,
  scratchDirectory,
  start,
} from "./release.ts";

const FILES = {
  ...PLANNED_PERSONA,
  // In language 1, the result of `race` has other fields.
  "standard.js": "cotal.output(keys(await race({ x: () => 1 })));",
  "echo.js": "cotal.output(cotal.input);",
  "wait.js": 'await sleep("1h");',
};
const SECRET = "a secret that only the test knows";
const OPTIONS = ["--language", "2", "--budget", "1h"];
const BUDGET = { limits: [{ measure: "timeMs", limit: 3_600_000 }] };
const WITH_OPTIONS = { output: ["index", "value"], budget: BUDGET };
const DAEMONS = withDaemons("manager", "workflow");

/** The third release has its worktrees in the project, and later ones in the home directory. */
const worktreeFiles = (cli: Cli) => [
  ...globSync(".cotal/worktrees/*/SCRIPTED.md", { cwd: cli.project }),
  ...globSync(".local/share/cotal/worktrees/*/*/SCRIPTED.md", { cwd: cli.home }),
  ...globSync("cotal-worktrees/*/*/SCRIPTED.md", { cwd: cli.home }),
];
const setSchedule = (cli: Cli, name: string, cron: string) =>
  cli.json("run", "schedule", "set", "standard.js", "--name", name, "--cron", cron, ...OPTIONS);

async function listings(cli: Cli) {
  const [limits, triggers, schedules] = await Promise.all([
    cli.json("limits", "show"),
    cli.json("run", "trigger", "list"),
    cli.json("run", "schedule", "list"),
  ]);
  const budgets = schedules.map(({ schedule, budget }) => ({ schedule, budget }));
  return { work: limits.map(({ work }) => work), triggers, budgets };
}

async function populate(cli: Cli, home: string) {
  const agents = ["--coder", "scripted", "--reviewer", "scripted"];
  const task = await start(cli, "do", "Add a greeting", ...agents, "--check", "grep greeting SCRIPTED.md");
  const limited = await start(cli, "run", "start", "wait.js", "--budget", "0.1s");
  writeFileSync(join(home, "secret"), SECRET);
  const terms = ["--event", "issues.opened", "--sender", "alice", "--secret-file", join(home, "secret")];
  await cli.json("run", "trigger", "set", "echo.js", "--budget", "1h", ...terms);
  await cli.json("limits", "set", "work", "--age", "9d");
  const questions = {
    task: await approvalFrom(cli, `run ${task}`),
    limited: await approvalFrom(cli, `run ${limited}`),
  };
  await setSchedule(cli, "released", "*/5 * * * * *");
  return { task, limited, questions, listings: await listings(cli) };
}

type Stored = Awaited<ReturnType<typeof populate>>;

/** `main` has moved, so landing needs the stored worktree and the stored check. */
async function expectChangeLands(cli: Cli, { task, questions }: Stored) {
  expect(worktreeFiles(cli)).toHaveLength(1);
  expect(await approvalFrom(cli, `run ${task}`)).toMatchObject(questions.task);
  expect(await cli.run("run", "diff", task)).toMatchObject({ stdout: matching(/^\+.*Add a greeting/m) });
  const base = commitFiles(cli.project, { "later.txt": "later\n" });
  await cli.json("approve", String(questions.task["id"]));
  expect(await follow(cli, task)).toMatchObject({ state: "completed", output: { landed: true, checked: true } });
  expect(git(cli.project, "rev-parse", "main~1")).toBe(base);
  expect(readFileSync(join(cli.project, "SCRIPTED.md"), "utf8")).toContain("Add a greeting");
  expect(git(cli.project, "status", "--porcelain", ":!node_modules")).toBe("");
}

async function expectBudgetApplies(cli: Cli, { limited, questions }: Stored) {
  expect(await approvalFrom(cli, `run ${limited}`)).toMatchObject(questions.limited);
  await cli.json("approve", String(questions.limited["id"]));
  await cli.json("deny", String((await approvalFrom(cli, `run ${limited}`))["id"]));
  await expect.poll(() => last(cli, "run", "show", limited), POLL).toMatchObject({ state: "cancelled" });
}

async function expectTicks(cli: Cli, name: string, after: number) {
  let runs: Item[] = [];
  const find = async () =>
    (runs = (await cli.json("run", "list", "--schedule", name)).filter(
      ({ createdAt }) => Date.parse(String(createdAt)) > after,
    ));
  await expect.poll(find, POLL).not.toEqual([]);
  expect(await follow(cli, runs[0]?.["runId"])).toMatchObject(WITH_OPTIONS);
}

async function expectTriggerStarts(cli: Cli) {
  const listener = cli.node(CHECKOUT.program, "run", "trigger", "serve", "--port", "0", "--json");
  const { url } = JSON.parse(String(await once(listener.stdout, "data"))) as { url: string };
  const { runId } = await deliverAsGitHub(`${url}/echo`, SECRET, issueOpened("Crash"));
  expect(await follow(cli, runId)).toMatchObject({ state: "completed", budget: BUDGET });
  listener.kill("SIGINT");
  await listener;
}

export async function expectProjectContinues(commit: string) {
  const home = scratchDirectory();
  const release = await installRelease(commit);
  const [released, upgraded] = [cliAt(release, home), cliAt(CHECKOUT, home)];
  createRepository(released.project, FILES);
  await released.up(DAEMONS);
  const stored = await populate(released, home);
  const plan = commit === THIRD_RELEASE ? undefined : await leavePlanWaiting(released);
  const keyed = ["run", "start", "standard.js", "--key", "once", ...OPTIONS];
  const keyedRun = await start(released, ...keyed);
  const submit = ["submit", "manager", "diff", "--id", "once", "--args", '{"worktree":"other"}'];
  const goal = await last(released, ...submit);
  await released.json("down");

  // An upgrade removes the old programs, so no stored path to them may be needed.
  const moved = join(scratchDirectory(), "release");
  renameSync(release.root, moved);
  const upgradedAt = Date.now();
  await upgraded.up(DAEMONS);
  expect(await listings(upgraded)).toMatchObject(stored.listings);
  expect(await start(upgraded, ...keyed)).toBe(keyedRun);
  expect(await last(upgraded, ...submit)).toMatchObject({ state: "succeeded", data: goal?.["data"] });
  await setSchedule(upgraded, "current", "*/5 * * * * *");
  await Promise.all([
    expectChangeLands(upgraded, stored),
    expectBudgetApplies(upgraded, stored),
    expectTriggerStarts(upgraded),
  ]);
  for (const name of ["released", "current"]) await expectTicks(upgraded, name, upgradedAt);
  if (plan !== undefined) await expectPlanCompletes(upgraded, plan);

  if (commit !== NEWEST_RELEASE) return;
  renameSync(moved, release.root);
  const runId = await start(released, "run", "start", "standard.js", ...OPTIONS);
  expect(await follow(released, runId)).toMatchObject(WITH_OPTIONS);
  expect(await setSchedule(released, "yearly", "0 0 1 1 *")).toMatchObject([{ budget: { timeMs: 3_600_000 } }]);
  expect(await last(released, "submit", "manager", "diff", "--args", '{"worktree":"other"}')).toMatchObject({
    state: "succeeded",
  });
}
