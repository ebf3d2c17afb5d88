/** The last two releases run on what this version stores about standby, schedules, notifications, requests and tasks. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CALC, CALC_TESTS } from "../changes/support/old-failures.ts";
import { PLANNED_PERSONA, plannedTask } from "../support/agents/coding-agent.ts";
import { createRepository, git } from "../support/changes/repository.ts";
import { cli } from "../support/programs/cli.ts";
import { personaText } from "../support/spaces/managed-space.ts";
import { clientOf, messageOf, startListener, tokenIn } from "../a2a/support.ts";
import { startReceiver } from "../webhooks/support/webhooks.ts";
import { approved, failing } from "../workflows/support/slots.ts";
import {
  CHECKOUT,
  LAST_TWO_RELEASES,
  POLL,
  approvalFrom,
  cliAt,
  follow,
  hasRelease,
  installRelease,
  last,
  scratchDirectory,
  start,
} from "./release.ts";

const AGENT = join(import.meta.dirname, "../workflows/support/remembering-agent.mjs");

test.runIf(hasRelease).for(LAST_TWO_RELEASES)(
  "%s continues a run whose agent is on standby, a failing schedule and unsent notifications",
  { timeout: 600_000 },
  async (commit) => {
    const home = scratchDirectory();
    const current = cliAt(CHECKOUT, home, undefined, { COTAL_MANAGER_STANDBY_SECONDS: "1" });
    const released = cliAt(await installRelease(commit), home);
    const personas = join(home, "personas");
    mkdirSync(personas);
    writeFileSync(
      join(personas, "remembering.md"),
      personaText(`command: ${JSON.stringify([process.execPath, AGENT, home])}`),
    );
    const programs = { "waits.js": approved(), "fails.js": failing(), "throws.js": 'throw new Error("a bug");' };
    for (const [name, source] of Object.entries(programs)) writeFileSync(join(current.project, name), source);
    const receiver = await startReceiver();
    onTestFinished(receiver.close);
    receiver.status = 503;

    await current.up("--personas", personas);
    const setWebhook = ["notify", "set", "--state", current.state, "--event", "schedule.failing,run.completed"];
    expect(await cli(setWebhook, { input: receiver.url, cwd: current.project })).toMatchObject({ code: 0 });
    const runId = await start(current, "run", "start", "waits.js", "--input", '"hello"');
    await start(current, "run", "start", "fails.js", "--input", '"hello"');
    await current.json("run", "schedule", "set", "throws.js", "--cron", "*/3 * * * * *");
    await expect.poll(() => receiver.received.map(({ body }) => body.type), POLL).toContain("schedule.failing");
    const stopped = { detail: expect.stringContaining("stopped until its next turn") };
    await expect.poll(() => current.json("ps"), POLL).toMatchObject([stopped, stopped]);
    await current.json("down");

    receiver.status = 200;
    await released.up("--personas", personas);
    expect(await released.json("ps")).toMatchObject([stopped, stopped]);
    const lastScheduledRun = async () => (await released.json("run", "schedule", "list"))[0]!["lastRunId"];
    const before = await lastScheduledRun();
    await expect.poll(lastScheduledRun, POLL).not.toBe(before);
    await released.json("approve", String((await approvalFrom(released, `run ${runId}`))["id"]));
    expect(await follow(released, runId)).toMatchObject({ state: "completed", output: "hello again" });
    await expect.poll(() => receiver.accepted("run.completed"), POLL).toHaveLength(1);
    expect(receiver.accepted("schedule.failing")).toMatchObject([
      { body: { text: expect.stringContaining("The schedule throws") } },
    ]);
  },
);

test.runIf(hasRelease).for(LAST_TWO_RELEASES)(
  "%s runs on requests, files and A2A tasks, which are still there after the next upgrade",
  { timeout: 600_000 },
  async (commit) => {
    const home = scratchDirectory();
    const release = await installRelease(commit);
    const [current, released] = [cliAt(CHECKOUT, home), cliAt(release, home)];
    const read = (name: string) => readFileSync(join(current.project, name), "utf8");
    const personas = join(home, "personas");
    mkdirSync(personas);
    writeFileSync(join(personas, "helper.md"), personaText("agent: scripted", "role: triage"));
    writeFileSync(join(current.project, "orders.csv"), "order,total");
    writeFileSync(
      join(current.project, "turn.js"),
      'await turn(await spawn("helper"), { name: "work", prompt: "go" });',
    );
    const callOverA2a = async (method: string, params: object) => {
      const { url, kill } = await startListener(current.state);
      try {
        return await clientOf(`${url}/support`, tokenIn(read("shop.secret"))).call(method, params);
      } finally {
        await kill();
      }
    };
    const ask = () => last(current, "ask", "triage", "hello", "--thread", "one", "--idempotency-key", "one", "--wait");

    await current.up("--personas", personas);
    await current.json("spawn", "helper");
    await current.json("send", "notes", "first", "--file", "orders.csv");
    await current.json("actor", "secret", "shop", "--out", "shop.secret");
    await current.json("agent", "publish", "support", "--role", "triage", "--caller", "shop");
    const answer = await ask();
    const task = await callOverA2a("SendMessage", { message: messageOf("Where is order 17?") });
    expect(task).toMatchObject({ status: { state: "TASK_STATE_COMPLETED" } });
    await current.json("down");

    await released.up("--personas", personas);
    await released.json("send", "notes", "second");
    await expect.poll(() => released.json("ps"), POLL).toMatchObject([{ name: "helper", state: "idle" }]);
    const runId = await start(released, "run", "start", "turn.js");
    expect(await follow(released, runId)).toMatchObject({ state: "completed" });
    await expect.poll(async () => (await released.run("doctor")).stdout, POLL).toContain("No problems found");
    await released.json("backup", "main", "saved");
    await released.json("down");
    const restored = cliAt(release, scratchDirectory());
    await restored.restore(join(released.project, "saved"));

    await current.up("--personas", personas);
    expect(await current.json("history", "notes", "--save", "downloads")).toHaveLength(2);
    expect(read("downloads/orders.csv")).toBe("order,total");
    expect(await ask()).toEqual(answer);
    expect(await callOverA2a("GetTask", { id: task.id })).toEqual(task);
  },
);

/** Returns once the task asks whether to land. */
async function startTaskWithOldFailures(commit: string) {
  const home = scratchDirectory();
  const [current, released] = [cliAt(CHECKOUT, home), cliAt(await installRelease(commit), home)];
  const tests = `const { it } = require("node:test");\n${CALC_TESTS}`;
  createRepository(current.project, { ...PLANNED_PERSONA, "calc.js": CALC, "calc.test.js": tests });
  const fix = "sed -i 's|a / 3|(a ? a / 2 : 0)|' calc.js";

  await current.up();
  const task = plannedTask({ turns: [fix, "true"] });
  const runId = await start(current, ...task, "--check", "node --test", "--allow-old-failures");
  await approvalFrom(current, `run ${runId}`);
  return { current, released, runId };
}

test.runIf(hasRelease).for(LAST_TWO_RELEASES)(
  "%s lands a task whose tests were compared by name, and whose line partly ran",
  { timeout: 600_000 },
  async (commit) => {
    const { current, released, runId } = await startTaskWithOldFailures(commit);
    const { stdout: question } = await current.run("approvals");
    expect(question).toContain("NO NEW FAILURES");
    expect(question).toContain("Partly ran: calc.js:2");
    await current.json("down");

    await released.up();
    await released.json("approve", String((await approvalFrom(released, `run ${runId}`))["id"]));
    const output = { landed: true, tests: "failed", noNewFailures: true };
    expect(await follow(released, runId)).toMatchObject({ state: "completed", output });
    expect(git(released.project, "show", "main:calc.js")).toContain("a / 2");
  },
);

test.runIf(hasRelease).for(LAST_TWO_RELEASES)(
  "%s and this version replay each other's attempts to land a change with old failures",
  { timeout: 600_000 },
  async (commit) => {
    const { current, released, runId } = await startTaskWithOldFailures(commit);
    const approve = async (version: typeof current) =>
      version.json("approve", String((await approvalFrom(version, `run ${runId}`))["id"]));
    // An uncommitted edit of the same file keeps the change from landing.
    writeFileSync(join(current.project, "calc.js"), `${CALC}// My edit\n`);

    for (const [version, next] of [
      [current, released],
      [released, current],
    ]) {
      await approve(version);
      await expect.poll(async () => (await version.run("approvals")).stdout, POLL).toContain("landing failed");
      await version.json("down");
      await next.up();
    }

    git(current.project, "restore", "calc.js");
    await approve(current);
    expect(await follow(current, runId)).toMatchObject({ state: "completed", output: { landed: true } });
  },
);
