/** Stopping and resuming runs. */
import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import {
  type EffectOutcome,
  type Execution,
  assertPins,
  resolvePins,
} from "../../../../shared/workflows/language/index.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { type SeededRandom, TEST_SEED, runs, seeded } from "../../../support/random/seeded.ts";
import { TestHost, outcomeOf } from "../../support/workflow-engine.ts";
import { PARTICIPANT_PROGRAM, SAMPLE_PROGRAMS } from "../../support/workflow-programs.ts";
import { StepTable } from "../../../../shared/workflows/language/library/step-table.ts";
import { expectSameAfterEveryStop, expectSameAfterStops } from "../../support/stopped-runs.ts";

const SIGNAL_PROGRAM = {
  name: "signals",
  source: `
    for (const job of ["a", "b"]) await cotal.signal("jobs", job, { name: "send" });
    cotal.output((await cotal.receive("jobs", 1, { name: "second" })).value);`,
  script: {},
  output: "b",
};
const REQUEST_PROGRAM = {
  name: "requests",
  source: `
    const facts = await cotal.request({ role: "triage" }, "Where is order 17?", { name: "triage" });
    const reply = await cotal.request({ role: "writer" }, facts.text, { name: "write", thread: facts.thread });
    cotal.output([facts.text, reply.text]);`,
  script: { triage: { result: "shipped", after: "5s" }, write: { result: "It is on its way." } },
  output: ["shipped", "It is on its way."],
};
const PROGRAMS = [...SAMPLE_PROGRAMS, SIGNAL_PROGRAM, REQUEST_PROGRAM, PARTICIPANT_PROGRAM];

test.each(PROGRAMS)("F2.12 a stop at every append gives the same result: $name", (program) =>
  expectSameAfterEveryStop(program),
);

test("the sample programs use every effect and scope of the core", () => {
  const sources = PROGRAMS.map(({ source }) => source).join();
  expect([...new StepTable(undefined).signatures.keys()].filter((kind) => !sources.includes(`${kind}(`))).toEqual([]);
});

function randomBranch(random: SeededRandom, depth: number, withCleanUps: boolean): string {
  const branch = (): string => randomBranch(random, depth - 1, withCleanUps);
  const pause = (): string => `sleep(randomInt(1, 4) + "s")`;
  const scopes = [
    () => `parallel({ a: ${branch()}, b: ${branch()} })`,
    () => `race({ a: ${branch()}, b: ${branch()}, c: ${branch()} })`,
    () => `fanOut([1, 2, 3], ${branch()}, { name: "each", concurrency: ${random.int(1, 3)} })`,
    pause,
  ];
  const step = depth > 0 ? random.pick(scopes)() : random.pick([pause(), pause(), pause(), "null"]);
  const cleanUp = `await cotal.defer(${random.pick(["() => sleep('1s')", "() => assert(random() < 0.8)", `() => ${pause()}`])},
    { name: "tidy", timeout: "2500ms", ${random.pick(["", 'until: "run"'])} });`;
  const body = `${withCleanUps && random.chance(0.4) ? cleanUp : ""} const value = await ${step}; ${random.chance(0.4) ? `await ${pause()};` : ""}
    if (random() < 0.15) { throw [now(), random()]; } return [value, now(), random()];`;
  return `async () => { ${random.chance(0.5) ? body : `try { ${body} } catch (error) { return error; }`} }`;
}

test("F2.09 random nested scopes with ties, failures and clean-ups give the same result after random stops", async () => {
  const random = seeded(TEST_SEED);
  for (let count = 0; count < runs(500); count += 1) {
    const program = compile(
      `try { cotal.output(await (${randomBranch(random, 3, count % 2 === 1)})()); } catch (error) { cotal.output(error); }`,
    );
    const pins = { seed: String(count), yieldEvery: random.pick([5, 1024]) };
    const uninterrupted = new TestHost({}, pins);
    const expected = outcomeOf(await uninterrupted.finish(program));
    const stops = Array.from({ length: 5 }, () => random.int(0, uninterrupted.journal.length)).sort((a, b) => a - b);
    await expectSameAfterStops(program, new TestHost({}, pins), stops, expected);
  }
});

test("a cancelled fanOut starts no waiting item, although its running item ends normally", async () => {
  const host = new TestHost();
  await host.finish(`
    const item = async () => { await cotal.defer(() => sleep("2s"), { name: "tidy" }); await sleep("1s"); };
    await race({ items: () => fanOut([1, 2], item, { name: "each", concurrency: 1 }), limit: () => sleep("2s") });`);
  const items = Object.keys(host.statuses()).flatMap((key) => /b:(\d)\/defer:tidy#0$/.exec(key)?.[1] ?? []);
  expect(items).toEqual(["1"]);
});

test("F2.10 keys, hashes, request ids and draws have fixed values", async () => {
  const host = new TestHost();
  const result = await host.finish(`cotal.output(await parallel({ x: async () => {
    for (const n of [0, 1]) { await cotal.call("e", "c", { z: n, a: ["é"] }, { name: "go" }); }
    return [random(), random()];
  } }, { name: "all" }));`);
  const key = "/parallel:all#0/b:x/call:go#1";
  const sha256 = (text: string): Buffer => createHash("sha256").update(text).digest();
  const inputHash = canonicalDigest({ endpoint: "e", command: "c", args: { z: 1, a: ["é"] } });
  expect(host.performed[1]).toMatchObject({
    key,
    requestId: sha256(`["run","${key}","${inputHash}",0]`).toString("base64url"),
  });
  expect(host.journal[0]?.inputHash).toBe(canonicalDigest({ kind: "parallel", name: "all" }));
  const draws = [0, 1].map((n) => sha256(`run\0/parallel:all#0/b:x\0${n}`).readUIntBE(0, 6) / 2 ** 48);
  expect(outcomeOf(result)).toEqual({ x: draws });
});

const NESTED = `
  const guarded = (body) => async () => { try { return await body(); } catch { log("catch"); } finally { log("finally"); } };
  const agent = await spawn("coder");
  const inner = guarded(() => cotal.call("e", "c", "original", { name: "inner" }));
  const meeting = guarded(() => conclave([agent], inner, { name: "meeting" }));
  const each = guarded(() => fanOut([1], meeting, { name: "each" }));
  await parallel({ first: guarded(() => race({ each, late: () => sleep("1d") })) });
  cotal.output("done");`;

const stall = (): Promise<EffectOutcome> => new Promise(() => undefined);

test.each<[string, (execution: Execution) => Promise<EffectOutcome>]>([
  [
    "L5012",
    (execution) => {
      execution.release();
      return stall();
    },
  ],
  ["L5012", () => Promise.reject(new Error("disconnected"))],
  ["L5025", () => Promise.resolve({ status: "refused", reason: "no manager" })],
  ["L5006", () => Promise.resolve({ status: "ok", result: "x".repeat(300_000) })],
])("F2.09 %s inside scopes is neither caught nor recorded as a failure", async (code, interfere) => {
  const host = new TestHost();
  const execution = host.start(NESTED);
  host.intercept = ({ kind }) => (kind === "call" ? interfere(execution) : undefined);
  expect(outcomeOf(await host.drive(execution))).toBe(code);
  expect(host.journal.filter(({ status }) => status === "failed" || status === "cancelled")).toEqual([]);
  expect([host.logs, host.cancelled]).toEqual([[], []]);
  host.intercept = undefined;
  expect(outcomeOf(await host.finish(NESTED))).toBe("done");
});

/** Returns a host whose run of `NESTED` was unloaded while it waited. */
async function unloaded(): Promise<TestHost> {
  const host = new TestHost({ inner: { after: "1h" } });
  const immediate = { status: "ok", result: { agent: "coder", persona: "coder", channel: "meeting" } } as const;
  host.intercept = ({ kind }) => (kind === "spawn" || kind === "conclave" ? Promise.resolve(immediate) : undefined);
  const execution = host.start(NESTED);
  await expect
    .poll(() =>
      execution
        .waiting()
        ?.map(({ kind }) => kind)
        .sort(),
    )
    .toEqual(["call", "sleep"]);
  execution.release();
  expect(await execution.result).toMatchObject({ state: "released", open: { length: 3 } });
  host.performed.length = 0;
  return host;
}

test("F2.11 a changed step is named on every resume, and nothing is performed or recorded", async () => {
  const host = await unloaded();
  host.capacity = 0;
  const step = "/parallel#0/b:first/race#0/b:each/fanOut:each#0/b:1/conclave:meeting#0/b:body/call:inner#0";
  for (const text of ["changed", "changed again"]) {
    expect(await host.finish(NESTED.replace("original", text))).toMatchObject({
      state: "released",
      error: { code: "L5001", step, line: 4 },
    });
  }
  expect([host.performed, host.logs]).toEqual([[], []]);
});

test("cancelling an unloaded run stops its open effects, performs nothing and runs no finally", async () => {
  const host = await unloaded();
  const execution = host.start(NESTED);
  execution.cancel();
  expect(await execution.result).toEqual({ state: "cancelled" });
  expect(host.cancelled).toHaveLength(3);
  expect(Object.values(host.statuses())).toEqual(["ok", ...Array<string>(6).fill("cancelled")]);
  expect(await host.finish(NESTED)).toEqual({ state: "cancelled" });
  expect([host.performed, host.logs]).toEqual([[], []]);
});

test("F2.07 a resumed pause keeps its request id, deadline and prepared data, and its logs are marked", async () => {
  const source = `log("before"); await sleep("8s"); log("after"); cotal.output(now());`;
  let position = 0;
  const host = Object.assign(new TestHost(), { prepare: () => Promise.resolve(++position) });
  host.intercept = () => Promise.reject(new Error("stopped"));
  await host.finish(source);
  Object.assign(host, { intercept: undefined, time: 60_000 });
  expect(outcomeOf(await host.finish(source))).toBe(60_000);
  expect(host.performed[1]).toEqual({ ...host.performed[0], resumed: true, dueAt: 8000, external: 1 });
  expect(host.logs.map(({ replayed }) => replayed)).toEqual([false, true, false]);
});

test("F2.03 an unusable journal or language version releases the run", async () => {
  const host = new TestHost();
  const source = `await sleep("1s");`;
  await host.finish(source);
  const { run } = host;
  const broken = {
    L5011: { ...run, runId: "other" },
    L5023: { ...run, pins: { ...run.pins, languageVersion: "3" } },
    L5024: { ...run, journal: run.journal.map((entry) => ({ ...entry, result: "\ud800" })) },
  };
  for (const [code, state] of Object.entries(broken)) {
    host.run = state;
    expect(await host.finish(source)).toMatchObject({ state: "released", error: { code } });
  }
});

test("F1.02 a resume cannot change the pins", () => {
  const pins = resolvePins("run", 5);
  expect(assertPins(pins, { seed: "run" })).toBe(pins);
  expect(() => assertPins(pins, { seed: "other" })).toThrow("L5009");
  expect(() => assertPins(pins, { languageVersion: "2" })).toThrow("L5008");
  expect(() => assertPins(undefined)).toThrow("L5021");
});
