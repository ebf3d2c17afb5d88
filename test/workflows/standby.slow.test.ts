/** What waiting and failed runs hold besides slots, and what their agents survive on standby. */
import { readdirSync, readlinkSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import { unlessFailing } from "../../shared/core/files.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { PATIENT } from "./support/reports.ts";
import { approved, failing, startSlotSpace } from "./support/slots.ts";

vi.setConfig({ testTimeout: 400_000 });

async function start(capacity: number) {
  const space = await startSlotSpace(capacity, { COTAL_MANAGER_STANDBY_SECONDS: "1" });
  onTestFinished(space.stop);
  return { ...space, expectAllStopped: () => expect.poll(space.withProcesses, PATIENT).toEqual([]) };
}

function countSockets(pid: number): number {
  const targets = readdirSync(`/proc/${pid}/fd`).map((fd) =>
    unlessFailing(() => readlinkSync(`/proc/${pid}/fd/${fd}`)),
  );
  return targets.filter((target) => target?.startsWith("socket:")).length;
}

test("more agents than slots stay stopped through a crash and a restart of their manager, and then continue", async () => {
  const space = await start(1);
  const runs = await space.beginMany(3);
  await space.untilAsked(3);
  await space.expectAllStopped();
  const expectOnStandby = () =>
    expect
      .poll(async () => (await space.agents.list()).agents.map(({ detail }) => detail), PATIENT)
      .toEqual(Array(3).fill("stopped until its next turn or message"));
  const { name } = (await space.agentOf(runs[0]!))!;
  await space.json("down");
  await space.up();
  await expectOnStandby();

  process.kill(space.pid("manager"), "SIGKILL");
  await space.session.dm(name, "meanwhile");
  await space.untilReceived("run0 meanwhile");
  await expectOnStandby();

  for (const runId of runs) await space.runs.answer(runId);
  const queued = async () => (await space.agents.list()).agents.filter(({ queuedSince }) => queuedSince !== undefined);
  await expect.poll(queued, { ...PATIENT, interval: 50 }).not.toEqual([]);
  process.kill(space.pid("manager"), "SIGKILL");
  const results = await Promise.all(runs.map((runId) => space.runs.result(runId)));
  expect(results.map(({ output, error }) => error ?? output)).toEqual([
    "run0 meanwhile again",
    "run1 again",
    "run2 again",
  ]);
});

test.runIf(process.platform === "linux")(
  "a budget needs no connection during standby, but counts a message's turn",
  async () => {
    const space = await start(3);
    const sockets = () => countSockets(space.pid("workflow"));
    const withoutRuns = sockets();
    const begin = async () =>
      (await space.runs.start({ source: approved(), input: "hello", budget: { tokens: 150 } })).runId;
    const [runId] = await Promise.all([begin(), begin(), begin()]);
    await space.untilAsked(3);
    expect(sockets()).toBeGreaterThan(withoutRuns);
    await expect.poll(sockets, PATIENT).toBeLessThanOrEqual(withoutRuns);

    await space.session.dm((await space.agentOf(runId))!.name, "direct");
    await space.untilAsked(4);
    await expect.poll(() => space.agentOf(runId), PATIENT).toMatchObject({ state: "paused" });
    await space.expectAllStopped();
    await expect.poll(sockets, PATIENT).toBeLessThanOrEqual(withoutRuns);
    const { budget } = await space.runs.get(runId);
    expect(budget?.limits).toMatchObject([{ spent: 200 }]);
    await space.json("approve", budget!.question!.id);
    expect(await space.approve(runId)).toBe("hello direct again");
  },
);

test("a failed run's agent gives up its share of the quota, but a waiting run's does not", async () => {
  const space = await start(4);
  await space.json("limits", "set", "agents", "--count", "2");
  const waiting = await space.begin(approved());
  await space.untilAsked(1);
  for (let failures = 0; failures < 2; failures += 1) {
    const runId = await space.begin(failing());
    expect((await space.runs.result(runId)).error?.message).toContain("a bug");
    await expect.poll(() => space.agentOf(runId), PATIENT).toHaveProperty("keptUntil");
  }
  await space.agents.spawn({ persona: "helper" });
  await expect(space.agents.spawn({ persona: "helper" })).rejects.toThrow("reached its quota of agents");
  expect(await space.approve(waiting)).toBe("hello again");
});

test("doctor reports another owner's agent beside one on standby, and takes no waking agent for a problem", async () => {
  const space = await start(4);
  const runId = await space.begin(approved());
  await space.untilAsked(1);
  await space.expectAllStopped();
  const strangers = agentsOf(await space.openStranger("stranger", "spawn"));
  await strangers.control(await strangers.spawn({ persona: "helper" }), "pause");
  expect((await space.run("doctor")).out).toContain("1 agent paused");

  await space.session.dm((await space.agentOf(runId))!.name, "direct");
  const states = new Set<string>();
  const turns = async () => {
    const agent = (await space.agentOf(runId))!;
    states.add(agent.queuedSince === undefined ? agent.state : "queued");
    return agent.turns;
  };
  await expect.poll(turns, { ...PATIENT, interval: 20 }).toBe(2);
  expect(["idle", "starting", "working"]).toEqual(expect.arrayContaining([...states]));
});
