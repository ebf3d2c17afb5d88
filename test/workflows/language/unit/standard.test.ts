/** What the same program observes in the default language and in the standard one, and `once`. */
import { hash } from "node:crypto";
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import { planFork, planMigration } from "../../../../shared/workflows/language/index.ts";
import { nextMacrotask } from "../../../../shared/workflows/language/runtime/eventual.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const WEEK = 7 * 86_400_000;
const SLOW = { after: "100d" };
const POST = { from: "someone", text: "text" };
const PLACED = 'placement: { endpoint: "manager", instanceId: "m" }';

/** The output is the body's result, or `CODE KIND` of its error. `hide` keeps a value from the checker. */
const programOf = (body: string): string => `
  const hide = (value) => value;
  const a = await spawn("a", { worktree: "w" });
  const work = (agent, deadline) => turn(agent, { name: "work", deadline });
  const main = async () => { ${body} };
  try { cotal.output(await main()); } catch (error) { cotal.output(error.code + " " + error.kind); }`;

function hostFor(language: string, script: unknown = {}): TestHost {
  return Object.assign(new TestHost(script, { languageVersion: language }), { language });
}

type Row = [title: string, body: string, ordinary: unknown, standard: unknown, script?: unknown];
const same = (title: string, body: string, result: unknown, script?: unknown): Row => [
  title,
  body,
  result,
  result,
  script,
];

const ROWS: Row[] = [
  ["race", `return race({ x: () => 1 });`, { winner: "x", index: "x", value: 1 }, { index: "x", value: 1 }],
  same("an array race", `return (await race([() => sleep("2s"), () => sleep("1s")])).index;`, 1),
  same("programHash", `return run().programHash.length;`, 71),
  [
    "a second expiry",
    `return checkpoint("c", "?", { timeout: "1s", onExpiry: "escalate" });`,
    "L4007 runtime",
    { status: "expired", at: 2000 },
    { c: SLOW },
  ],
  [
    "any record as a schema",
    `return (await checkpoint("c", "?", { schema: { type: "integer" } })).value;`,
    "L4022 runtime",
    5,
    { c: { result: 5 } },
  ],
  [
    "a shorthand schema",
    `return (await checkpoint("c", "?", { schema: { n: "number" } })).value;`,
    "L6001 runtime",
    5,
    { c: { result: 5 } },
  ],
  [
    "no timeout",
    `return (await checkpoint("c", "?", { onExpiry: "proceed" })).at;`,
    100 * 86_400_000,
    WEEK,
    { c: SLOW },
  ],
  same("a zero timeout", `return checkpoint("c", "?", { timeout: "0s", onExpiry: "proceed" });`, {
    status: "expired",
    at: 0,
  }),
  same("a zero deadline", `return work(a, "0s");`, "L4003 runtime"),
  [
    "a false observation",
    `return waitUntil(() => false, { name: "w", every: "1s", deadline: "2s" });`,
    "L4023 runtime",
    false,
  ],
  [
    "no deadline",
    `return waitUntil(() => 1, { name: "w", ...hide({ every: "1s" }) });`,
    "L3047 runtime",
    "L3046 runtime",
  ],
  [
    "a zero interval",
    `return waitUntil(() => 1, { name: "w", every: hide("0s"), deadline: "1s" });`,
    "L3046 runtime",
    "L3047 runtime",
  ],
  [
    "a long interval",
    `return waitUntil(() => 1, { name: "w", every: hide("2s"), deadline: "1s" });`,
    1,
    "L3047 runtime",
  ],
  [
    "a function as an observation",
    `return waitUntil(() => hide, { name: "w", every: "1s", deadline: "1s" });`,
    "L3042 runtime",
    "L4024 runtime",
  ],
  [
    "an ask's deadline",
    `return ask(a, { name: "q", schema: { n: "number" }, attempts: 2, deadline: "3s" });`,
    { n: 1 },
    "L4006 ask-deadline",
    { q: [{ result: null, after: "2s" }, { after: "2s" }] },
  ],
  same("a bad ask schema", `return ask(a, { name: "q", schema: { n: "integer" } });`, "L4022 runtime"),
  [
    "a turn too many",
    `const b = await spawn("b", { permits: { turns: 1 } }); await work(b, "1h"); return work(b, "1h");`,
    "L4001 runtime",
    "L4001 permit-turns",
  ],
  [
    "a deadline beyond the permit",
    `const b = await spawn("b", { permits: { wallClock: "1m" } }); return (await work(b, "1h")).status;`,
    "done",
    "L4001 permit-wall-clock",
  ],
  ["a shared worktree", `return (await spawn("b", { worktree: "w" })).worktree;`, "w", "L4008 runtime"],
  [
    "concurrent spawns",
    `const go = () => spawn("b", { worktree: hide("v") }); return keys(await parallel({ x: go, y: go }));`,
    ["x", "y"],
    "L4008 runtime",
    { spawn: { after: "1s" } },
  ],
  same("a freed worktree", `await cotal.despawn(a); return (await spawn("b", { worktree: "w" })).worktree;`, "w"),
  same(
    "a loser's worktree",
    `await race({ x: async () => { await spawn("b", { worktree: "v" }); await sleep("1h"); }, y: () => sleep("1s") }); return (await spawn("c", { worktree: "v" })).worktree;`,
    "v",
  ),
  same(
    "any text as a worktree",
    `return (await spawn("b", { worktree: "_fix @ " + "é".repeat(300) })).worktree.length;`,
    307,
  ),
  [
    "a zero wallClock",
    `return turn(await spawn("b", { permits: { wallClock: "0s" } }), { name: "t" });`,
    "L4001 runtime",
    "L4001 permit-wall-clock",
  ],
  same("a conclave without members", `return conclave([], () => 1, { name: "a--b" });`, 1),
  same("a worktree with a path", `return (await spawn("b", { worktree: "feat/x.y" })).worktree;`, "feat/x.y"),
  [
    "replied after two turns",
    `await work(a, "1h"); await work(a, "1h"); await sleep("1s"); await wait(replied(a)); return wait(replied(a));`,
    { ...POST, at: 3000 },
    { agent: "a-1", status: "blocked", note: "two", at: 2000 },
    {
      work: [
        { result: "one", after: "1s" },
        { result: { status: "blocked", note: "two" }, after: "1s" },
      ],
    },
  ],
  [
    "replied during a turn",
    `const twice = async () => { await work(a, "1h"); await work(a, "1h"); };
     return (await parallel({ x: twice, y: () => wait(replied(a)) })).y;`,
    { ...POST, at: 0 },
    { agent: "a-1", status: "done", note: "one", at: 1000 },
    { work: [{ result: "one", after: "1s" }, { result: "two" }] },
  ],
  [
    "replied in a race with its turn",
    `return (await race({ x: () => wait(replied(a)), y: () => work(a, "1h") })).index;`,
    "y",
    "x",
    { work: { after: "1s" }, wait: SLOW },
  ],
  [
    "replied after its timeout",
    `return (await parallel({ x: () => work(a, "1h"), y: () => wait(replied(a), { timeout: "1s" }) })).y;`,
    { ...POST, at: 0 },
    null,
    { work: { after: "2s" } },
  ],
  [
    "replied after an ask and another agent's turn",
    `await ask(a, { name: "q", schema: {} }); await work(await spawn("b"), "1h"); return wait(replied(a));`,
    { ...POST, at: 0 },
    "L6001 runtime",
  ],
  ["replied of a stranger", `return wait(replied({ agent: "x" }));`, { ...POST, at: 0 }, "L4016 runtime"],
  ["replied since the start", `return wait(replied(a), { since: "start" });`, { ...POST, at: 0 }, "L3011 runtime"],
  same("events", `return (await spawn("b", { events: false })).persona;`, "b"),
  same("down", `await monitor(a); return (await wait(down(a))).reason;`, "lapsed"),
  ["free text in a notice", `return notify([a], hide({ decision: "Go on", outcome: "ok" }));`, null, "L3043 runtime"],
  [
    "null in a notice",
    `return notify([a], hide({ decision: "go", outcome: "ok", detail: { n: null } }));`,
    null,
    "L3043 runtime",
  ],
  same("no addressees", `return notify([], { decision: "go", outcome: "ok" });`, null),
  ["text as a key", `return fanOut(["x"], (item) => item, { name: "f" });`, ["x"], "L3021 runtime"],
  ["a numeric id", `return fanOut([{ id: 1 }], () => 1, { name: "f" });`, [1], "L3021 runtime"],
  ["an invalid id", `return fanOut([{ id: "a/b" }], () => 1, { name: "f" });`, [1], "L3025 runtime"],
  same("long keys", `return fanOut([1, 2], () => sleep("1s"), { name: "f", key: (n) => "x".repeat(200) + n });`, [
    null,
    null,
  ]),
  ["no branch result", `return typeof (await parallel({ x: () => {} })).x;`, "object", "undefined"],
  ["a function as a branch result", `return parallel({ x: () => hide });`, "L3042 runtime", "L4000 scope-fault"],
  [
    "a thrown record",
    `try { await parallel({ x: () => { throw { n: 1 }; } }); } catch (e) { e.n = 2; return e.n; }`,
    2,
    "L2031 runtime",
  ],
  [
    "a thrown function",
    `return parallel({ x: () => { throw { code: "mine", kind: "k", hide }; } });`,
    "mine k",
    "L4000 scope-fault",
  ],
  [
    "a conclave's write",
    `const list = []; await conclave([a], () => hide(list).push(1), { name: "c" }); return list;`,
    [1],
    "L2032 runtime",
  ],
  [
    "a changed option record",
    `const options = { name: "s" }; await sleep("1s", options); options.name = "t"; return 1;`,
    1,
    "L2031 runtime",
  ],
  [
    "an outer argument",
    `const list = []; await parallel({ x: () => cotal.call("e", "c", list, { name: "c" }) }); return list.push(1);`,
    1,
    "L2031 runtime",
  ],
  ["an undefined option", `return (await work(a)).status;`, "done", "L3041 runtime"],
  [
    "a failed step",
    `return work(a, "1h");`,
    "L4000 not-found",
    "L4000 handler-fault",
    { work: { error: { kind: "not-found", message: "gone" } } },
  ],
  same("cwd and runtime", `return (await spawn("b", { cwd: "/srv", runtime: "pty", ${PLACED} })).persona;`, "b"),
  ["cwd without placement", `return spawn("b", { cwd: "/srv" });`, "L4000 bad-request", "L4000 handler-fault"],
  ["a relative cwd", `return spawn("b", { cwd: "srv", ${PLACED} });`, "L4000 bad-request", "L4000 handler-fault"],
  ["an unknown runtime", `return spawn("b", { runtime: "tmux" });`, "L4000 bad-request", "L4000 handler-fault"],
  same("an inline persona", `return (await spawn({ name: "b", prompt: "Help.", save: true })).persona;`, "b"),
  same("a participant", `const me = await participant(); return [me.kind, (await work(me, "1h")).status];`, [
    "participant",
    "done",
  ]),
  same("an offline participant", `return participant({ name: "me" });`, "L4002 handler-fault", {
    me: { error: { code: "L4002", message: "offline" } },
  }),
  same("despawning the participant", `return cotal.despawn(await participant());`, "L4016 runtime"),
  same("the participant going down", `return wait(down(await participant()));`, "L4016 runtime"),
  same("once", `return once(() => ask(a, { name: "q", schema: { n: "number" } }), { name: "o" });`, { n: 1 }),
  same("another step inside once", `return once(() => work(a, "1h"), { name: "o" });`, "L4028 runtime"),
];

test.each(ROWS)("F2.04 F2.06 F2.07 F2.08 F2.09 %s", async (title, body, ordinary, standard, script) => {
  for (const [language, expected] of [
    ["1", ordinary],
    ["2", standard],
  ] as const) {
    const program = compile(programOf(body), "x.js", language);
    // The run also stops once at each append. An interrupted `once` has its own tests.
    for (let stop = title === "once" ? Infinity : 0, stopped = true; stopped; stop += 1) {
      const host = Object.assign(hostFor(language, script), { capacity: stop });
      stopped = outcomeOf(await host.finish(program)) === "L5010";
      host.capacity = Infinity;
      expect([language, stop, outcomeOf(await host.finish(program))]).toEqual([language, stop, expected]);
    }
  }
});

test.each([
  [`return race({ x: () => 1 });`, { winner: "x", value: 1 }],
  [`const participant = () => 1; return participant();`, 1],
  [`return keys(run());`, ["id", "startedAt"]],
  [`return checkpoint("c", "?", hide({ onExpiry: "escalate" }));`, "L3044 runtime"],
  [`return checkpoint("c", "?", hide({ schema: { type: "integer" } }));`, "L4022 runtime"],
  [`return work(a, "0s");`, "L3011 runtime"],
  [`return spawn("b", hide({ permits: { wallClock: "0s" } }));`, "L3011 runtime"],
  [`return spawn("b", hide({ worktree: "feat/x" }));`, "L3048 runtime"],
  [`return spawn("b", hide({ cwd: "/srv" }));`, "L3011 runtime"],
  [`return spawn(hide({ name: "b", prompt: "Help." }));`, "L4016 runtime"],
  [`return spawn("b", hide({ placement: { endpoint: "manager", instanceId: "x" } }));`, "L3011 runtime"],
  [`return notify(hide([]), { decision: "go", outcome: "ok" });`, "L4016 runtime"],
  [`return fanOut([1], hide, { name: "f", key: () => "x".repeat(200) });`, "L3025 runtime"],
])("a run of an earlier release keeps its result: %s", async (body, expected) => {
  expect(await evaluate(programOf(body), {}, { revision: 0 })).toEqual(expected);
});

test.each([
  { name: undefined },
  { name: "a b" },
  { prompt: undefined },
  { prompt: "\n" },
  { prompt: "é".repeat(25_000) },
  { role: "" },
  { model: " " },
  { subscribe: "general" },
  { subscribe: ["a..b"] },
  { subscribe: ["a"], allowSubscribe: ["b"] },
  { allowPublish: [""] },
  { capabilities: [1] },
  { save: "yes" },
  { command: ["sh"] },
])("an inline persona is malformed: %#", async (fields) => {
  const persona = JSON.stringify({ name: "b", prompt: "Help.", ...fields });
  expect(await evaluate(programOf(`return spawn(hide(${persona}));`))).toBe("L3049 runtime");
});

test.each([
  ["Help.", "Work.", ["L5001"]],
  ["/srv", "/opt", ["L5001"]],
  [', runtime: "pty"', "", []],
])("a migration that changes a spawn's %j to %j reports %j", async (before, after, codes) => {
  const source = `await spawn({ name: "b", prompt: "Help." }, { cwd: "/srv", ${PLACED}, runtime: "pty" });`;
  const host = hostFor("1");
  await host.finish(source);
  const { errors } = await planMigration(compile(source.replace(before, after)), host.run);
  expect(errors.map(({ code }) => code)).toEqual(codes);
});

test.each([
  ["1", 9000],
  ["2", 2000],
])("in language %s, now() after a race is %i", async (language, expected) => {
  const host = hostFor(language);
  host.intercept = () => {
    host.time = 9000;
    return Promise.resolve({ status: "ok", result: null });
  };
  const source = `await race({ late: () => sleep("2s"), first: () => sleep("1s") }); cotal.output(now());`;
  expect([outcomeOf(await host.finish(source)), outcomeOf(await host.finish(source))]).toEqual([expected, expected]);
});

test.each([
  ["1", "L3041 runtime"],
  ["2", "L4000 handler-fault"],
])("in language %s, a result that is not JSON is %s", async (language, expected) => {
  const host = hostFor(language);
  host.intercept = ({ kind }) => (kind === "turn" ? Promise.resolve({ status: "ok", result: NaN }) : undefined);
  expect(outcomeOf(await host.finish(programOf(`return work(a, "1h");`)))).toBe(expected);
});

test("only the standard language despawns a loser's agent, and refuses a fork inside a race", async () => {
  const source = `await race({
    slow: async () => { await spawn("a"); await sleep("1h"); },
    quick: async () => { await spawn("b"); await sleep("1s"); },
  });`;
  const [ordinary, standard] = [hostFor("1"), hostFor("2")];
  await ordinary.finish(source);
  await standard.finish(source);
  expect(ordinary.cancelled).toEqual(["/race#0/b:slow/sleep#0"]);
  expect(standard.cancelled).toEqual(["/race#0/b:slow/sleep#0", "/race#0/b:slow/spawn#0"]);
  const fork = (host: TestHost) => planFork(compile(source), host.run, "/race#0/b:quick/sleep#0", "fork");
  expect((await fork(ordinary)).journal).not.toEqual([]);
  await expect(fork(standard)).rejects.toThrow("L5020");
});

const ONCE = `const a = await spawn("a");
  const pay = () => ask(a, { name: "pay", schema: { n: "number" }, attempts: 2 });
  try { cotal.output(await once(pay, { name: "o" })); } catch (error) { cotal.output(error.code + " " + error.kind); }`;
const ASK_KEY = "/once:o#0/b:in/ask:pay#0";

/** Returns a host whose run stopped while the agent was working. */
async function interrupted(person: object): Promise<TestHost> {
  const host = hostFor("2", { ask: SLOW, checkpoint: person });
  const spawned = { status: "ok", result: { agent: "a-1", persona: "a" } } as const;
  host.intercept = ({ kind }) => (kind === "spawn" ? Promise.resolve(spawned) : undefined);
  const execution = host.start(ONCE);
  while (execution.waiting()?.[0]?.kind !== "ask") await nextMacrotask();
  execution.release();
  await execution.result;
  return host;
}

test.each([
  [{ result: { n: 7 }, after: "1s" }, { n: 7 }],
  [{ result: null }, null],
  [SLOW, "L4027 outcome-unknown"],
])(
  "an interrupted ask inside once takes the answer %j, whichever append the run stops at",
  async (person, expected) => {
    for (let extra = 0, stopped = true; stopped; extra += 1) {
      const host = await interrupted(person);
      host.capacity = host.journal.length + extra;
      stopped = outcomeOf(await host.finish(ONCE)) === "L5010";
      host.capacity = Infinity;
      expect([extra, outcomeOf(await host.finish(ONCE))]).toEqual([extra, expected]);
      const asks = host.performed.filter(({ kind }) => kind === "ask");
      expect(asks).toHaveLength(1);
      const hold = hash("sha256", JSON.stringify([asks[0]?.requestId, "hold"]), "base64url");
      const questions = host.performed.filter(({ kind }) => kind === "checkpoint");
      expect(new Set(questions.map(({ requestId }) => requestId))).toEqual(new Set([hold]));
      expect(host.journal.findLast(({ kind }) => kind === "ask")).toMatchObject({ hold, state: "settled" });
      expect(host.cancelled).toContain(ASK_KEY);
    }
  },
);

test("once sends no attempt twice, whichever append the run stops at", async () => {
  const outputs = new Set<unknown>();
  for (let stop = 0, stopped = true; stopped; stop += 1) {
    const host = hostFor("1", {
      ask: [
        { result: null, after: "1s" },
        { result: { n: 2 }, after: "1s" },
      ],
    });
    host.capacity = stop;
    stopped = outcomeOf(await host.finish(ONCE)) === "L5010";
    host.capacity = Infinity;
    outputs.add(JSON.stringify(outcomeOf(await host.finish(ONCE))));
    expect(host.performed.flatMap(({ kind, attempt }) => (kind === "ask" ? attempt : []))).toEqual([0, 1]);
  }
  expect([...outputs]).toEqual(['{"n":2}']);
});

test("a refused question leaves the ask pending, and a migration or fork can pass over once", async () => {
  const host = await interrupted({});
  host.intercept = () => Promise.resolve({ status: "refused", reason: "no approvals here" });
  expect(outcomeOf(await host.finish(ONCE))).toBe("L5025");
  expect(host.statuses()[ASK_KEY]).toBe("pending");
  const plan = await planMigration(compile('await spawn("a");'), host.run);
  expect([plan.errors, plan.orphans.map(({ verdict }) => verdict)]).toEqual([[], ["ignored", "ignored"]]);
  expect((await planFork(compile(ONCE), host.run, ASK_KEY, "fork")).journal.at(-1)).toMatchObject({ kind: "once" });
});
