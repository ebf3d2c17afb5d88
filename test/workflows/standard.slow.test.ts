/** Language 2 and `once` on a real space. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { z } from "zod";
import { agentsOf } from "../../exports/source/agents.ts";
import { NameRow, nameKey } from "../../shared/agents/rows.ts";
import { readJournal } from "../../services/workflow/store/journal-reader.ts";
import { until } from "../support/until.ts";
import type { TestHost } from "../support/workflows/workflow-host.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

let space: WorkflowSpace;
let opened: TestHost;

beforeAll(async () => {
  space = await startWorkflowSpace("manager");
  opened = await space.openHost();
});

afterAll(() => space.stop());

const RACE = "cotal.output(keys(await race({ x: () => 1 })));";
const STANDARD = { state: "completed", output: ["index", "value"] };

test("a run's migration, fork, continuation and child keep its language, as does a schedule", async () => {
  const { runs } = space;
  const gate = 'if (cotal.input === null) { await checkpoint("go", "Go?", { schema: { n: "number" } }); }';
  const source = `${gate}
    if (cotal.input === null) { cotal.continueAsNew(1); }
    if (cotal.input === 1) { cotal.output(await cotal.child(2, { name: "child" })); } else { ${RACE} }`;
  const { runId } = await runs.start({ source: gate, language: "2", key: "k" });
  await expect(runs.start({ source: gate, key: "k" })).rejects.toMatchObject({ code: "conflict" });
  await expect(runs.start({ source: "var x;", language: "2" })).rejects.toThrow("L1003");
  await space.untilState(runId, "waiting");
  await expect(runs.migrate(runId, { source: `var x; ${gate}` })).rejects.toThrow("L1003");
  await runs.migrate(runId, { source });
  await runs.answer(runId, { value: "not a record" });
  expect(await runs.result(runId)).toMatchObject(STANDARD);
  expect(await runs.result((await runs.fork(runId, { step: "go", source: RACE })).runId)).toMatchObject(STANDARD);

  await runs.setSchedule({ schedule: "tick", cron: "* * * * * *", source: RACE, language: "2" });
  await until("the schedule has started a run", async () => (await runs.schedules())[0]?.lastRunId !== undefined);
  expect(await runs.result((await runs.deleteSchedule("tick")).lastRunId ?? "")).toMatchObject(STANDARD);
});

test("language 2 despawns a loser's agent, withdraws its notice, and takes the standard's options", async () => {
  const placement = JSON.stringify({ endpoint: "manager", instanceId: "nowhere" });
  const source = `
    const coder = await spawn("coder", { supervise: { restarts: 1 } });
    const codeOf = async (step) => { try { await step(); } catch (error) { return [error.code, error.kind]; } };
    await race({
      loser: async () => {
        await spawn("reviewer");
        await notify([coder], { decision: "scope", outcome: "withdrawn" });
        await sleep("1h", { name: "ready" });
      },
      winner: () => checkpoint("decide", "Now?"),
    });
    await notify([coder], { decision: "scope", outcome: "kept" });
    await turn(coder, { name: "read" });
    await checkpoint("inspect", "Done?");
    const results = [
      await codeOf(() => ask(coder, { name: "late", schema: {}, deadline: "0s" })),
      await codeOf(() => spawn("coder", { placement: ${placement} })),
      await codeOf(async () => turn(await spawn("coder", { permits: { wallClock: "0s" } }), { name: "none" })),
      await conclave([], () => "empty", { name: "a--b" }),
      (await checkpoint("instant", "?", { timeout: "0s", onExpiry: "escalate" })).status,
    ];
    await monitor(coder);
    await cotal.despawn(coder);
    cotal.output([...results, (await wait(down(coder))).reason]);`;
  const { runId } = await space.runs.start({ source, language: "2" });
  await space.untilPending(runId, "ready");
  await space.runs.answer(runId, { step: "decide" });
  await space.untilPending(runId, "inspect");
  const { entries } = await readJournal(opened.host.store, runId);
  const name = z.object({ agent: z.string() }).parse(entries.find(({ status }) => status === "ok")?.result).agent;
  const claim = await opened.host.store.records.require(nameKey(space.session.me.principal.owner, name), NameRow);
  expect(claim.value.claimant?.args.supervise).toEqual({ maxRestarts: 1, restartWindowMs: 600_000 });
  const carried = { notices: [{ text: '{"decision":"scope","outcome":"kept"}' }] };
  expect(entries.find(({ kind }) => kind === "turn")?.external).toMatchObject(carried);
  await until("only the loser's agent has stopped", async () => {
    const { agents } = await agentsOf(space.session).list({ run: runId, ended: true });
    return (
      agents
        .filter(({ state }) => state === "stopped")
        .map(({ persona }) => persona)
        .join() === "reviewer"
    );
  });
  await space.runs.answer(runId, { step: "inspect" });
  expect(await space.runs.result(runId)).toMatchObject({
    output: [
      ["L4006", "ask-deadline"],
      ["L4000", "handler-fault"],
      ["L4001", "permit-wall-clock"],
      "empty",
      "expired",
      "lapsed",
    ],
  });
});

test("after a restart, a person gives the result of an ask inside once", async () => {
  const runId = await space.startRun(`
    const coder = await spawn("coder");
    await checkpoint("go", "Go?");
    cotal.output(await once(() => ask(coder, { name: "pay", schema: { n: "number" } }), { name: "o" }));`);
  const agents = async () => (await agentsOf(space.session).list({ run: runId, ended: true })).agents;
  const isHeld = async () => (await space.runs.steps(runId)).steps.some(({ held }) => held === true);
  await space.untilPending(runId, "go");
  // A scripted agent would answer at once.
  await agentsOf(space.session).control((await agents())[0] ?? "", "pause");
  await space.runs.answer(runId);
  await space.untilPending(runId, "pay");
  expect(await isHeld()).toBe(false);
  await opened.close();
  opened = await space.openHost();
  await until("a person is asked", () => isHeld().catch(() => false));
  await space.runs.answer(runId, { step: "pay", value: { n: 7 } });
  expect(await space.runs.result(runId)).toMatchObject({ state: "completed", output: { n: 7 } });
  expect((await agents())[0]?.turns).toBe(0);
});

test("replied returns the agent's finished turn, also across a restart of the host", async () => {
  const source = `
    const coder = await spawn("coder", { events: false });
    const early = await wait(replied(coder), { timeout: "1ms" });
    await checkpoint("go", "Go?");
    const { work, reply } = await parallel({
      work: () => turn(coder, { name: "work" }),
      reply: () => wait(replied(coder), { name: "reply", timeout: "1h" }),
    });
    cotal.output({ early, expected: { agent: coder.agent, ...work }, replies: [reply, await wait(replied(coder))] });`;
  const { runId } = await space.runs.start({ source, language: "2" });
  const agents = agentsOf(space.session);
  await space.untilPending(runId, "go");
  const [coder = ""] = (await agents.list({ run: runId })).agents;
  await agents.control(coder, "pause");
  await space.runs.answer(runId);
  await space.untilPending(runId, "reply");
  await space.untilState(runId, "waiting");
  await opened.close();
  await agents.control(coder, "resume");
  opened = await space.openHost();
  const { output } = await space.runs.result(runId);
  const { expected } = output as { expected: object };
  expect(expected).toMatchObject({ status: "done", note: expect.stringContaining("pretended") });
  expect(output).toEqual({ early: null, expected, replies: [expected, expected] });
});
