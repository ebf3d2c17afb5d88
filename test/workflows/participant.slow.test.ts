/** Turns of the actor that started a run. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { jetstreamManager } from "@nats-io/jetstream";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type Session, connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { RUN_TOOL } from "../../shared/mcp/run-tool.ts";
import type { ToolContext } from "../../shared/mcp/tool.ts";
import { connectStoreObserver } from "../support/spaces/store-observer.ts";
import { until } from "../support/until.ts";
import type { TestHost } from "../support/workflows/workflow-host.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

let space: WorkflowSpace;
let opened: TestHost;

beforeAll(async () => {
  space = await startWorkflowSpace();
  opened = await space.openHost();
});

afterAll(() => space.stop());

/** Connects a new actor that is in the roster, and may only run workflows. */
async function onlineActor(actor: string): Promise<Session> {
  const { url, state, json } = space;
  await json("actor", "grant", actor, "--capability", "run");
  const session = await connect({ servers: [url], credentials: signedIn({ actor, state }) });
  onTestFinished(() => session.close());
  return session;
}

const useTool = async (session: Session, args: Record<string, string>): Promise<unknown> =>
  JSON.parse(await RUN_TOOL.run(args, { session } as ToolContext));

async function untilAsked(prompt: string) {
  const find = async () => (await approvalsOf(space.session).list()).find(({ approval }) => approval.prompt === prompt);
  await until(`the participant is asked ${prompt}`, async () => (await find()) !== undefined);
  return (await find())?.id ?? "";
}

test("the starter takes turns, also across a restart of the host", async () => {
  const session = await onlineActor("me");
  const runs = runsOf(session);
  const source = `
    const me = await participant();
    await notify([me], { decision: "scope", outcome: "small" });
    const first = await turn(me, { name: "work", prompt: "Do it." });
    const { n } = await ask(me, { name: "count", schema: { n: "number" } });
    const denied = await turn(me, { name: "refuse", prompt: "Refuse." });
    let late;
    try { await turn(me, { name: "late", deadline: "1ms" }); } catch (error) { late = error.code; }
    cotal.output({ me, first, n, denied, late });`;
  const { runId } = await runs.start({ source, language: "2" });
  await untilAsked('Notice from the workflow: {"decision":"scope","outcome":"small"}\n\nDo it.');
  await opened.close();
  opened = await space.openHost();
  const step = "/turn:work#0";
  await expect(runs.answer(runId, { value: { status: "fine" } })).rejects.toMatchObject({ code: "bad-request" });
  await expect(useTool(space.session, { action: "reply", id: runId, step })).rejects.toThrow("not an open turn");
  expect(await useTool(session, { action: "show", id: runId })).toMatchObject({
    yourTurns: [{ step, task: { prompt: "Do it." }, notices: ['{"decision":"scope","outcome":"small"}'] }],
  });
  await useTool(session, { action: "reply", id: runId, step, input: '{"note":"Did it."}' });
  await untilAsked('Do your part of the workflow step "count".');
  await runs.answer(runId, { step: "count", value: { n: 3 } });
  await approvalsOf(space.session).deny(await untilAsked("Refuse."), { note: "No time." });
  expect((await runs.result(runId)).output).toEqual({
    me: { agent: "me", persona: "participant", kind: "participant" },
    first: { status: "done", note: "Did it.", at: expect.any(Number) },
    n: 3,
    denied: { status: "blocked", note: "No time.", at: expect.any(Number) },
    late: "L4003",
  });
});

test("the starter's answer must match a JSON Schema", async () => {
  const runs = runsOf(await onlineActor("chooser"));
  const source = `const jsonSchema = { type: "object", properties: { size: { enum: ["S", "L"] } }, required: ["size"] };
    cotal.output(await ask(await participant(), { name: "size", prompt: "Which size?", jsonSchema }));`;
  const { runId } = await runs.start({ source });
  const id = await untilAsked("Which size?");
  await expect(approvalsOf(space.session).approve(id, { value: { size: "M" } })).rejects.toThrow("size");
  await approvalsOf(space.session).approve(id, { value: { size: "L" } });
  expect((await runs.result(runId)).output).toEqual({ size: "L" });
});

test("W136A.09 the tool cannot answer a checkpoint, and cancelling a run withdraws its turn", async () => {
  const session = await onlineActor("leaver");
  const source = `const me = await participant();
    await parallel({ a: () => turn(me, { name: "work", prompt: "Stay." }), b: () => checkpoint("gate", "Go?") });`;
  const { runId } = await runsOf(session).start({ source });
  const id = await untilAsked("Stay.");
  await untilAsked("Go?");
  const open = await approvalsOf(space.session).list();
  const observer = await connectStoreObserver(space.state, space.url);
  onTestFinished(() => observer.close());
  const lastEvent = async (prompt) => {
    const { token } = open.find(({ approval }) => approval.prompt === prompt);
    const { streams } = await jetstreamManager(observer.nc);
    const last_by_subj = `cotal.main.epe.workflow.*.*.cp.${token}.*`;
    return (await streams.getMessage("EPE_main", { last_by_subj }))?.subject.split(".").at(-1);
  };
  const reply = { action: "reply", id: runId, step: "/parallel#0/b:b/checkpoint:gate#0" };
  await expect(useTool(session, reply)).rejects.toThrow("not an open turn");
  await space.runs.cancel(runId);
  await space.untilState(runId, "cancelled");
  expect((await approvalsOf(space.session).list()).map((each) => each.id)).not.toContain(id);
  // Only the turn has a holder, who can read its events.
  await expect.poll(() => lastEvent("Stay.")).toBe("cancelled");
  expect(await lastEvent("Go?")).toBeUndefined();
});

test("there is no participant if the starter is offline, a schedule or another run", async () => {
  const source = "try { await participant(); } catch (error) { cotal.output(error.code); }";
  const offline = await space.startRun(source);
  const runs = runsOf(await onlineActor("planner"));
  const parent = await runs.start({
    source: 'cotal.output(await cotal.child(null, { name: "child", source: cotal.input }));',
    input: source,
  });
  await runs.setSchedule({ schedule: "tick", cron: "* * * * * *", source });
  await until("the schedule has started a run", async () => (await runs.schedules())[0]?.lastRunId !== undefined);
  const scheduled = (await runs.deleteSchedule("tick")).lastRunId ?? "";
  const results = await Promise.all([offline, parent.runId, scheduled].map((runId) => space.runs.result(runId)));
  expect(results.map(({ output }) => output)).toEqual(["L4002", "L4000", "L4000"]);
});

test("run start is online for its participant, and says how to answer", async () => {
  const file = join(space.folder, "personal.js");
  writeFileSync(file, 'cotal.output((await turn(await participant(), { name: "go", prompt: "Deploy." })).note);');
  const started = space.start("run", "start", file);
  await started.waitForOutput(`"note":"TEXT"}'`, 60_000);
  expect(started.out()).toContain("Waiting for cli, who started the run: Deploy.");
  const [, runId = "", step = "", value = ""] =
    /run answer (\S+) '?([^\s']+)'? --value '(.+)'/.exec(started.out()) ?? [];
  await space.json("run", "answer", runId, step, "--value", value);
  expect(await started.ended).toMatchObject({ code: 0, out: expect.stringContaining('Output: "TEXT"') });
});

test("a wait for replied gets a turn that ended before its timeout, even if no host ran until afterwards", async () => {
  const source = `const me = await participant();
    cotal.output(await parallel({
      reply: () => wait(replied(me), { name: "reply", timeout: "4s" }),
      work: () => turn(me, { name: "work", prompt: "Hurry." }),
    }));`;
  const { runId } = await runsOf(await onlineActor("hasty")).start({ source, language: "2" });
  const id = await untilAsked("Hurry.");
  const dueAt = async () => (await space.runs.steps(runId)).steps.find(({ name }) => name === "reply")?.deadline;
  await until("the wait has begun", async () => (await dueAt()) !== undefined);
  const deadline = (await dueAt()) ?? 0;
  await opened.close();
  const { settledAt: at = 0 } = await approvalsOf(space.session).approve(id, { value: {} });
  await until("the timeout has passed", () => Date.now() > deadline);
  opened = await space.openHost();
  // On a stalled machine, the answer can really be late.
  const reply = at <= deadline ? { agent: "hasty", status: "done", at } : null;
  expect((await space.runs.result(runId)).output).toEqual({ reply, work: { status: "done", at } });
});
