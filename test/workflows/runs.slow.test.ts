/** Runs on a real space: effects, permissions, and the commands that control runs. */
import { hash } from "node:crypto";
import { afterAll, beforeAll, describe, expect, test, vi, onTestFinished } from "vitest";
import { z } from "zod";
import { setSchedule } from "../../services/workflow/commands/schedules.ts";
import { readJournal } from "../../services/workflow/store/journal-reader.ts";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { canonicalJson } from "../../shared/core/contract/canonical.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { RUN_TOOL } from "../../shared/mcp/run-tool.ts";
import type { ToolContext } from "../../shared/mcp/tool.ts";
import { HeadRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { Admission, RunSpec, RunStatus, journalSubject } from "../../shared/workflows/rows/records.ts";
import { ScheduleRow, workflowKey } from "../../shared/workflows/rows/runs.ts";
import { matching } from "../support/programs/cli.ts";
import { until } from "../support/until.ts";
import type { TestHost } from "../support/workflows/workflow-host.ts";
import { ENDPOINT, type WorkflowSpace, callStep, startWorkflowSpace } from "../support/workflows/workflow-space.ts";
import type { Caller } from "../../shared/core/contract/principals.ts";

let space: WorkflowSpace;
let first: TestHost;
let second: TestHost;

beforeAll(async () => {
  space = await startWorkflowSpace();
  first = await space.openHost();
  second = await space.openHost();
});

afterAll(() => {
  vi.resetConfig();
  return space.stop();
});

const approvalsFor = async (runId: string) =>
  (await approvalsOf(space.session).list()).filter(({ approval }) => approval?.source === `run ${runId}`);
const errorOf = (step: string): string => `try { await ${step}; } catch (error) { cotal.output(error); }`;

describe("a run", () => {
  test("F1.01 F1.02 F1.03 F1.10 is admitted, journaled and recorded, and its identity is retired", async () => {
    const run = await space.finish(`log("starting");\ncotal.output(await ${callStep("write", "hello")});`);
    const { runId } = run;
    expect(run).toMatchObject({ state: "completed", output: { text: "hello" }, log: [{ text: "starting" }] });
    await space.untilState(runId, "completed");
    const { store } = first.host;
    const { entries, activation } = await readJournal(store, runId);
    expect([activation?.n, ...entries.map(({ state }) => state)]).toEqual([0, "pending", "settled"]);
    const { pins } = (await store.records.require(`run.workflow.${runId}.spec`, RunSpec)).value;
    expect(pins).toMatchObject({ seed: runId, startedAt: run.createdAt, effectCeiling: 10_000 });
    const status = await store.records.require(`run.workflow.${runId}.status`, RunStatus);
    expect(status.value).toMatchObject({ state: "completed", journalHigh: 2 });
    const { identity, caller } = (await store.admission.require(`admission.v1.workflow.${runId}`, Admission)).value;
    expect(caller.uid).toBe(space.session.me.uid);
    expect(space.callsWith("hello")).toMatchObject([
      { requestId: entries[0]?.requestId, from: `${caller.owner}.${identity.actor}` },
    ]);
    await until(
      "the identity is retired",
      async () => (await store.records.require(ledgerKey.head(identity), HeadRow)).value.state === "retired",
    );
  });

  test("with a long journal replays from chunks, which agree with the stream", async () => {
    const step = callStep("echo", "x".repeat(50_000));
    const runId = await space.startRun(`for (const i of range(7)) { await ${step}; } await checkpoint("go", "Go?");`);
    await space.untilState(runId, "waiting");
    await space.runs.answer(runId);
    await space.untilState(runId, "completed");
    const { chunked, ...cached } = await readJournal(first.host.store, runId);
    expect(chunked.entries).toBe(12);
    expect(await readJournal(first.host.store, runId, { skipDamage: true })).toMatchObject(cached);
  });

  test.each(
    Object.entries({ version: { v: 2 }, run: { run: "other" }, gap: { n: 2 }, kind: { kind: "x" }, field: { x: 1 } }),
  )("F1.03 has a damaged journal if a record has an unexpected %s", async (run, change) => {
    const { nc, close } = await space.openStore();
    onTestFinished(close);
    const append = (fields: object) => {
      const record = JSON.stringify({ v: 1, kind: "step", run, at: 1, entry: {}, ...fields });
      return nc.request(journalSubject("main", run), record, { timeout: 20_000 });
    };
    await append({ n: 0 });
    expect((await readJournal(first.host.store, run)).entries).toHaveLength(1);
    await append({ n: 1, ...change });
    await expect(readJournal(first.host.store, run)).rejects.toThrow("journal is damaged");
  });

  test("is started once per key", async () => {
    const args = { source: "cotal.output(cotal.input);", input: 1, key: "once" };
    const started = await Promise.all([1, 2, 3, 4].map(() => space.runs.start(args)));
    expect(new Set(started.map(({ runId }) => runId)).size).toBe(1);
    expect(started.filter(({ created }) => created)).toHaveLength(1);
    await expect(space.runs.start({ ...args, input: 2 })).rejects.toMatchObject({ code: "conflict" });
  });

  test("has a paged timeline with inputs, results and lines, and appears in a filtered list", async () => {
    const source = `await sleep("1ms");\nawait ${callStep("echo", "paged")};`;
    const { runId } = await space.runs.start({ source, name: "paged.js" });
    await space.runs.result(runId);
    const page = await space.runs.steps(runId, { limit: 1 });
    expect(page).toMatchObject({ total: 2, steps: [{ kind: "sleep", line: 1, input: { duration: 1 } }] });
    const { steps, cursor } = await space.runs.steps(runId, { cursor: page.cursor });
    expect(steps).toMatchObject([{ line: 2, input: { args: { text: "paged" } }, result: { text: "paged" } }]);
    expect(cursor).toBeUndefined();
    const newer = await space.runs.start({ source: 'await sleep("1h");', name: "paged.js" });
    const listed = await space.runs.list({ name: "paged", limit: 1 });
    expect(listed).toMatchObject({ total: 2, runs: [{ runId: newer.runId }] });
    expect((await space.runs.list({ name: "paged", cursor: listed.cursor })).runs).toMatchObject([{ runId }]);
    expect((await space.runs.list({ name: "paged", states: ["completed"] })).runs).toMatchObject([{ runId }]);
  });

  test.each([
    ["an endless loop", "while (true) {}", "L4013"],
    ["deep recursion", "function f() { return f() + 1; } f();", "L4101"],
    ["a growing string", 'let s = "x"; while (true) { s = s + s; }', "L4102"],
    ["an oversized output", 'cotal.output("x".repeat(300000));', "L5006"],
  ])("F2.15 fails with a code after %s", async (_, source, code) => {
    expect(await space.finish(source)).toMatchObject({ state: "failed", error: { code } });
  });

  test("is not started with an invalid program or input", async () => {
    const deep: unknown = JSON.parse("[".repeat(80) + "]".repeat(80));
    for (const args of [{ source: "with (x) {}" }, { source: " ".repeat(300_000) }, { source: "", input: deep }]) {
      await expect(space.runs.start(args)).rejects.toMatchObject({ code: "bad-request" });
    }
  });

  test("can be started and read with the cotal_run tool", async () => {
    const use = async (args: Record<string, string>): Promise<unknown> =>
      JSON.parse(await RUN_TOOL.run(args, { session: space.session } as ToolContext));
    const program = { source: "cotal.output(cotal.input + 1);", input: "1", key: "" };
    expect(await use({ action: "simulate", ...program })).toMatchObject({ output: 2 });
    const { runId: id } = z.object({ runId: z.string() }).parse(await use({ action: "start", ...program }));
    await space.runs.result(id);
    expect(await use({ action: "show", id })).toMatchObject({ state: "completed", output: 2 });
  });

  test.each([
    ["", ["winner", "index", "value"]],
    ["2", ["index", "value"]],
  ])("has the language %j that the cotal_run tool selects", async (language, output) => {
    const use = async (action: string, source: string) =>
      JSON.parse(await RUN_TOOL.run({ action, source, language }, { session: space.session } as ToolContext));
    const source = "cotal.output(keys(await race({ x: () => 1 })));";
    expect(await use("simulate", source)).toMatchObject({ output });
    expect(await space.runs.result((await use("start", source)).runId)).toMatchObject({ output });
    expect((await use("check", "var x;")).problems).toMatchObject(language ? [{ code: "L1003" }] : []);
  });
});

describe("effects", () => {
  test("a call is retried under one request id, but a write with an unknown outcome is not", async () => {
    const retry = 'retry: { attempts: 3, backoff: "40ms" }';
    const { output } = await space.finish(`
      await ${callStep("write", "busy", retry)};
      await ${callStep("echo", "busy read?", retry)};
      ${errorOf(callStep("write", "busy write?", retry))}`);
    expect(output).toMatchObject({ kind: "unavailable", detail: { outcome: "unknown" } });
    expect(["busy", "busy read?", "busy write?"].map((text) => space.callsWith(text).length)).toEqual([3, 3, 1]);
    expect(new Set(space.callsWith("busy").map(({ requestId }) => requestId)).size).toBe(1);
  });

  test("quick actions each run once, and return their result or error", async () => {
    const { output } = await space.finish(`
      const results = [await ${callStep("job", "quick 1")}, await ${callStep("job", "quick 2")}];
      try { await ${callStep("job", "quota job")}; } catch (error) { cotal.output([...results, error.kind]); }`);
    expect(output).toEqual([{ text: "quick 1" }, { text: "quick 2" }, "resource-exhausted"]);
    expect(["quick 1", "quick 2", "quota job"].map((text) => space.callsWith(text).length)).toEqual([1, 1, 1]);
  });

  test("a call to an action is awaited while the run is unloaded", async () => {
    const release = space.hold("long job");
    const runId = await space.startRun(`cotal.output(await ${callStep("job", "long job")});`);
    await space.untilState(runId, "waiting");
    release();
    expect(await space.runs.result(runId)).toMatchObject({ output: { text: "long job" } });
  });

  test("F2.08 a wait returns the first matching post after it began", async () => {
    await space.session.send("news", "ready: too early");
    const runId = await space.startRun(
      'cotal.output(await wait(message("news", { from: "person", matches: "ready" })));',
    );
    await space.untilState(runId, "waiting");
    await (await space.actor("other", [])).send("news", "ready: wrong sender");
    for (const text of ["unrelated", "ready: first", "ready: second"]) await space.session.send("news", text);
    expect((await space.runs.result(runId)).output).toMatchObject({ from: "person", text: "ready: first" });
  });

  test("F1.06 F2.07 a checkpoint is listed as an approval and takes exactly one valid answer", async () => {
    const runId = await space.startRun(
      'cotal.output(await checkpoint("size", "How many?", { schema: { n: "number" } }));',
    );
    await space.untilState(runId, "waiting");
    expect(await approvalsFor(runId)).toMatchObject([{ approval: { prompt: "How many?" } }]);
    await expect(space.runs.answer(runId, { value: { n: "two" } })).rejects.toMatchObject({ code: "bad-request" });
    const answers = await Promise.allSettled([0, 1].map((n) => space.runs.answer(runId, { value: { n } })));
    expect(answers.filter(({ status }) => status === "rejected")).toMatchObject([{ reason: { code: "conflict" } }]);
    const n = answers.findIndex(({ status }) => status === "fulfilled");
    expect((await space.runs.result(runId)).output).toMatchObject({ value: { n }, by: space.session.me.id });
  });

  test("a checkpoint's JSON Schema is enforced", async () => {
    const schema = '{ type: "object", properties: { n: { type: "integer", maximum: 9 } }, required: ["n"] }';
    const runId = await space.startRun(`cotal.output(await checkpoint("size", "How many?", { schema: ${schema} }));`);
    await space.untilState(runId, "waiting");
    for (const value of [{ n: 10 }, { m: 1 }, undefined])
      await expect(space.runs.answer(runId, { value })).rejects.toMatchObject({ code: "bad-request" });
    await space.runs.answer(runId, { value: { n: 9 } });
    expect((await space.runs.result(runId)).output).toMatchObject({ value: { n: 9 } });
  });

  test("a 64-bit id is refused in a literal, and keeps its digits in JSON.parse", async () => {
    const id = "1234567890123456789";
    const refusal = { code: "bad-request", message: expect.stringContaining(`${id} would be rounded`) };
    await expect(space.runs.start({ source: `cotal.output(${id});` })).rejects.toMatchObject(refusal);
    const { runId } = await space.runs.start({ source: "cotal.output(JSON.parse(cotal.input));", input: `[${id}]` });
    expect((await space.runs.result(runId)).output).toEqual([id]);
  });

  test("a checkpoint with choices takes one of them, a note or a stop, and nothing else", async () => {
    const runId = await space.startRun(`const answers = [];
      for (const each of range(4)) { answers.push(await checkpoint("decide", "Stuck", { choices: ["retry", "land anyway"] })); }
      cotal.output(answers.map(({ value, note }) => [value, note ?? null]));`);
    const approvals = approvalsOf(space.session);
    const next = async () => {
      await until("a question is open", async () => (await approvalsFor(runId)).length > 0);
      return (await approvalsFor(runId))[0]!;
    };
    const open = await next();
    expect(open.approval.details).toMatchObject({ choices: ["retry", "land anyway"] });
    for (const value of ["land anyway", {}, { choice: "land" }, { choise: "x" }, { approved: false, choice: "retry" }])
      await expect(approvals.approve(open, { value })).rejects.toMatchObject({ code: "bad-request" });
    await approvals.approve(open);
    await approvals.approve(await next(), { value: { choice: "land anyway" } });
    await next();
    await space.runs.answer(runId, { value: { approved: false, note: "Try X" } });
    await approvals.deny(await next());
    expect((await space.runs.result(runId)).output).toEqual([
      [{ approved: true, choice: "retry" }, null],
      [{ approved: true, choice: "land anyway" }, null],
      [{ approved: false, note: "Try X" }, "Try X"],
      [{ approved: false }, null],
    ]);
  });

  test.each(["cancelled", "completed"] as const)("F2.09 open steps are stopped when a run is %s", async (state) => {
    space.hold(state);
    const runId = await space.startRun(`await race({
      job: () => ${callStep("job", state)},
      question: () => checkpoint("question", "Well?"),
      signal: () => wait(message("finish")),
    });`);
    await space.untilState(runId, "waiting");
    await until("the job has started", () => space.callsWith(state).length > 0);
    await (state === "cancelled" ? space.runs.cancel(runId) : space.session.send("finish", "now"));
    await space.untilState(runId, state);
    await until("the job is aborted", () => space.callsWith(state).every(({ signal }) => signal.aborted));
    expect(await approvalsFor(runId)).toEqual([]);
    expect((await space.runs.steps(runId, { state: "cancelled" })).total).toBe(state === "cancelled" ? 4 : 2);
    await expect(space.runs.cancel(runId)).rejects.toMatchObject({ code: "failed-precondition" });
  });
});

describe("permissions", () => {
  test("a later actor of the same name inherits neither runs nor schedules", async () => {
    const earlier = runsOf(await space.actor("reused", ["run"]));
    await earlier.start({ source: "" });
    await earlier.setSchedule({ schedule: "left", source: "", cron: "0 0 1 1 *" });
    await space.json("actor", "revoke", "reused");
    const later = runsOf(await space.actor("reused", ["run"]));
    expect([(await later.list()).total, await later.schedules()]).toEqual([0, []]);
    const { workflow } = first.host.store;
    const key = workflowKey.schedule(space.session.me.principal.owner, "left");
    const { value, revision } = await workflow.require(key, ScheduleRow);
    await workflow.put(key, { ...value, nextAt: 1 }, { ifRevision: revision });
    await until("the tick is refused", async () => (await space.runs.schedules())[0]?.skipped !== undefined);
    expect((await space.runs.deleteSchedule("left")).lastRunId).toBeUndefined();
  });

  test("only an admin can delete another owner's schedule", async () => {
    const owner = `u_${"b".repeat(26)}`;
    const other = { principal: { owner, actor: "cli" }, uid: "b".repeat(26) } as Caller;
    for (const schedule of ["one", "two"])
      await setSchedule(first.host, other, { schedule, source: "", cron: "0 0 1 1 *" });
    await expect(space.runs.deleteSchedule("one", { owner })).rejects.toMatchObject({ code: "not-found" });
    const admin = runsOf(await space.actor("chief", ["run", "admin"]));
    expect(await admin.deleteSchedule("one", { owner })).toMatchObject({ createdBy: `${owner}.cli` });
    await space.json("run", "schedule", "delete", "two", "--owner", owner, "--as", "chief");
    await expect(admin.deleteSchedule("two", { owner })).rejects.toMatchObject({ code: "not-found" });
  });

  test("F1.08 F1.09 a run keeps its ceiling, and its starter cannot approve or reach other runs", async () => {
    const narrow = runsOf(await space.actor("narrow", ["run"], ["--subscribe", "general", "--publish", "general"]));
    const steps = ['cotal.post("secret", "x", { name: "p" })', 'wait(message("secret"))', callStep("write", "denied")];
    const attempts = steps.map((step) => `try { await ${step}; } catch (error) { kinds.push(error.kind); }`);
    const source = `await checkpoint("go", "Go?"); const kinds = []; ${attempts.join("\n")} cotal.output(kinds);`;
    const { runId } = await narrow.start({ source });
    await space.untilState(runId, "waiting");
    await expect(narrow.answer(runId)).rejects.toMatchObject({ code: "permission-denied" });
    await expect(narrow.cancel(await space.startRun(""))).rejects.toMatchObject({ code: "not-found" });
    await expect(space.runs.migrate(runId, { source })).rejects.toMatchObject({ code: "permission-denied" });
    expect((await narrow.list()).total).toBe(1);
    await space.actor("narrow", ["run"]);
    await space.runs.answer(runId);
    const denied = ["permission-denied", "permission-denied", matching(/not-found|permission-denied/)];
    expect((await space.runs.result(runId)).output).toEqual(denied);
    expect(space.callsWith("denied")).toEqual([]);
  });

  test("a run that stays loaded does not call with a permission that its starter lost before", async () => {
    const setUnloadMs = (unloadMs) => [first, second].forEach(({ host }) => Object.assign(host.settings, { unloadMs }));
    setUnloadMs(600_000);
    onTestFinished(() => setUnloadMs(0));
    const loser = runsOf(await space.actor("loser", ["run", ENDPOINT]));
    const source = `await checkpoint("go", "Go?"); ${errorOf(callStep("write", "lost right"))}`;
    const finish = async (meanwhile) => {
      const { runId } = await loser.start({ source });
      await until("the question is open", async () => (await approvalsFor(runId)).length > 0);
      await meanwhile?.();
      await space.runs.answer(runId);
      return (await space.runs.result(runId)).output;
    };
    expect(await finish()).toBeNull();
    expect(await finish(() => space.actor("loser", ["run"]))).toMatchObject({ code: "L4000" });
    expect(space.callsWith("lost right")).toHaveLength(1);
  });

  test("F1.08 starting needs the capability, and revoking the starter ends its run for good", async () => {
    await expect(runsOf(await space.actor("plain", [])).start({ source: "" })).rejects.toMatchObject({
      code: "permission-denied",
    });
    const source = `${errorOf('checkpoint("never", "Well?")')} await cotal.post("leak", "x", { name: "p" });`;
    const { runId } = await runsOf(await space.actor("leaver", ["run"])).start({ source });
    await space.untilState(runId, "waiting");
    await space.json("actor", "revoke", "leaver");
    await space.untilState(runId, "failed");
    expect(await first.host.store.admission.read(`revoked.v1.workflow.${runId}`, z.unknown())).toBeDefined();
    expect([await space.session.history("leak"), await approvalsFor(runId)]).toEqual([[], []]);
  });
});

describe("changing a run", () => {
  test("F1.06 F2.13 a migration must agree with the journal, and cancels the steps that it drops", async () => {
    const before = `await ${callStep("write", "migrated")};`;
    const runId = await space.startRun(`${before} await checkpoint("old", "Well?");`);
    await space.untilPending(runId, "old");
    await expect(space.runs.migrate(runId, { source: `await ${callStep("write", "changed")};` })).rejects.toThrow(
      /L5001/,
    );
    const source = `${before} await checkpoint("new", "And now?"); cotal.output("new");`;
    expect(await space.runs.migrate(runId, { source, dryRun: true })).toMatchObject({
      applied: false,
      orphans: ["/checkpoint:old#0"],
    });
    await space.runs.migrate(runId, { source });
    await space.untilPending(runId, "new");
    await space.runs.answer(runId);
    expect((await space.runs.result(runId)).output).toBe("new");
    expect(space.callsWith("migrated")).toHaveLength(1);
    const rows = await first.host.store.records.list(`migration.workflow.${runId}.>`, z.looseObject({}));
    const { at: _, ...spec } = rows.find(({ key }) => key.endsWith(".spec"))?.value ?? {};
    const key = `migration.workflow.${runId}.${hash("sha256", canonicalJson(spec), "base64url")}`;
    expect(rows.map((row) => row.key).toSorted()).toEqual([`${key}.spec`, `${key}.status`]);
  });

  test("F1.08 F2.14 a fork has its own admission, and reuses the steps before its cut and the parent's random numbers", async () => {
    const parent = await space.finish(
      `await ${callStep("write", "kept")}; await ${callStep("echo", "cut")}; cotal.output(random());`,
    );
    await expect(space.runs.fork(parent.runId, { step: "missing" })).rejects.toThrow(/L5017/);
    const fork = await space.runs.result((await space.runs.fork(parent.runId, { step: "echo" })).runId);
    expect(fork).toMatchObject({ output: parent.output, forkedFrom: { run: parent.runId, step: "/call:echo#0" } });
    expect([space.callsWith("kept").length, space.callsWith("cut").length]).toEqual([1, 2]);
    const admitted = async ({ runId }: typeof fork) =>
      (await first.host.store.admission.require(`admission.v1.workflow.${runId}`, Admission)).value.identity.uid;
    expect(await admitted(fork)).not.toBe(await admitted(parent));
  });

  test("two hosts start one run per tick, and skip ticks while it is unfinished", async () => {
    const args = { schedule: "often", source: 'await sleep("1h");', cron: "* * * * * *" };
    for (const invalid of [{ cron: "soon" }, { timeZone: "Mars/Olympus" }, { cron: "0 0 31 2 *" }]) {
      await expect(space.runs.setSchedule({ ...args, ...invalid })).rejects.toMatchObject({ code: "bad-request" });
    }
    const { nextAt = 0 } = await space.runs.setSchedule({ ...args, cron: "0 9 1 1 *", timeZone: "Asia/Tokyo" });
    expect(new Date(nextAt).toISOString()).toMatch(/-01-01T00:00:00/);
    await space.runs.setSchedule(args);
    await until("a tick is skipped", async () => (await space.runs.schedules())[0]?.skipped !== undefined);
    const count = async (): Promise<number> => (await space.runs.list({ schedule: "often" })).total;
    expect(await count()).toBe(1);
    await space.runs.setSchedule({ ...args, overlap: true });
    await until("runs overlap", async () => (await count()) > 1);
    await space.runs.deleteSchedule("often");
    expect(await space.runs.schedules()).toEqual([]);
  });

  test("the operator prunes finished runs only, and their keys cannot start them again", async () => {
    const args = { source: 'await sleep("1ms");', key: "pruned", name: "pruned.js" };
    const [{ runId }, sleeping] = [await space.runs.start(args), await space.startRun('await sleep("1h");')];
    await space.untilState(runId, "completed");
    await expect(space.runs.prune(0)).rejects.toMatchObject({ code: "permission-denied" });
    expect(await space.json("run", "prune", "--older-than", "1d")).toMatchObject([{ pruned: 0 }]);
    await space.json("run", "prune", "--older-than", "0s");
    expect((await space.runs.list({ name: "pruned" })).total).toBe(0);
    expect((await readJournal(first.host.store, runId)).high).toBe(-1);
    await expect(space.runs.start(args)).rejects.toThrow(`run ${runId}, which has already finished and was pruned`);
    await space.untilState(sleeping, "waiting");
  });
});
