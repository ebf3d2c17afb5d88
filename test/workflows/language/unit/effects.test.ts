/** The rules that the engine applies to effects and scopes. */
import { expect, test } from "vitest";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const TEAM = `
  const a = await spawn("a", { worktree: "one", permits: { turns: 2 } });
  const b = await spawn({ persona: "b", model: "m" }, { worktree: "one" });
  const c = await spawn("c", { worktree: "two" });
  const work = (agent) => turn(agent, { name: "work", deadline: "1h" });`;

test.each([
  ["L4000", "await work(a);", { error: "no quota" }],
  ["L4001", "await map([a, a, a], work);", {}],
  ["L4002", "await work(a);", { error: { code: "L4002", message: "exited" } }],
  ["L4002", "await work(a); await cotal.despawn(a); await work(a);", {}],
  ["L4016", "await cotal.despawn({ agent: 'stranger' });", {}],
  ["L4003", "await work(a);", { after: "2h" }],
  ["L4004", "await work(a);", { result: { status: "handoff", to: "c" } }],
  ["L4005", "await work(a);", { result: { status: "handoff", to: "stranger" } }],
  ["L4006", "await ask(a, { name: 'work', schema: { n: 'number' }, attempts: 2 });", { result: { n: "1" } }],
  ["L4007", "await checkpoint('work', '?', { timeout: '1h' });", { after: "2h" }],
  ["L4008", "await parallel({ a: () => work(a), b: () => work(b) });", { after: "1m" }],
  ["L4016", "await work({ agent: 'stranger' });", {}],
])("F2.06 %s fails the run, and again on replay: %s", async (code, source, work) => {
  const host = new TestHost({ work });
  const result = await host.finish(TEAM + source);
  expect(result).toMatchObject({ state: "failed", error: { code }, open: [] });
  host.capacity = 0;
  expect(await host.finish(TEAM + source)).toEqual(result);
});

test("the advice for an offline participant is about the run's starter", async () => {
  const host = new TestHost({ me: { error: { code: "L4002", message: "offline" } } });
  expect(await host.finish("await participant({ name: 'me' });")).toMatchObject({
    error: { code: "L4002", fix: expect.stringContaining("--detach") },
  });
});

test("F2.06 a handoff returns the next agent's handle", async () => {
  const script = { work: { result: { status: "handoff", to: "b-2" } } };
  expect(await evaluate(`${TEAM} cotal.output((await work(a)).to);`, script)).toEqual({
    agent: "b-2",
    persona: "b",
    worktree: "one",
  });
});

test("F2.06 one agent's turns run in sequence, and other agents' turns at the same time", async () => {
  const source = `${TEAM} cotal.output(await fanOut([a, a, c], async (x) => (await work(x)).at, { name: "all", key: (x, i) => i }));`;
  expect(await evaluate(source, { work: { after: "1s" } })).toEqual([1000, 2000, 1000]);
});

test("F2.07 an escalation is a second attempt with its own request id and timeout", async () => {
  const host = new TestHost({ go: [{ after: "1d" }, { after: "1s" }] });
  const result = await host.finish(
    `cotal.output(await checkpoint("go", "?", { timeout: "2s", onExpiry: "escalate", to: "lead" }));`,
  );
  expect(outcomeOf(result)).toMatchObject({ status: "resolved", at: 3000 });
  expect(host.performed).toMatchObject([
    { attempt: 0, dueAt: 2000 },
    { attempt: 1, dueAt: 4000 },
  ]);
  expect(host.performed[0]?.requestId).not.toBe(host.performed[1]?.requestId);
});

test("F2.08 waitUntil observes at each interval and once more at its deadline", async () => {
  const host = new TestHost();
  const result = await host.finish(`await waitUntil(() => log(now()), { name: "w", every: "2s", deadline: "5s" });`);
  expect([outcomeOf(result), ...host.logs.map(({ text }) => text)]).toEqual(["L4023", "0", "2000", "4000", "5000"]);
});

test("F2.09 the run clock decides a race, whichever result arrives first", async () => {
  const host = new TestHost();
  host.intercept = ({ key }) => {
    host.time = 9000;
    return key.includes("late") ? Promise.resolve({ status: "ok", result: null }) : undefined;
  };
  const source = `const { winner } = await race({ late: () => sleep("2s"), first: () => sleep("1s"), tied: () => sleep("1s") });
    cotal.output([winner, now()]);`;
  expect(outcomeOf(await host.finish(source))).toEqual(["first", 9000]);
});

test("F2.09 fanOut limits its concurrency, and starts no branch after a failure", async () => {
  const host = new TestHost();
  const source = `await fanOut(range(1, 9), async (n) => { await sleep(n + "s"); assert(n !== 2); }, { name: "f", concurrency: 2 });`;
  expect(outcomeOf(await host.finish(source))).toBe("L4012");
  expect(host.performed.map(({ startedAt }) => startedAt)).toEqual([0, 0, 1000]);
  expect(host.cancelled).toEqual(["/fanOut:f#0/b:3/sleep#0"]);
});

test("F2.09 fanOut derives keys from paths and long text", async () => {
  const source = `cotal.output(await fanOut(["src/a.js", "src%2Fa.js", "", "x".repeat(500)], len, { name: "f" }));`;
  expect(await evaluate(source)).toEqual([8, 10, 0, 500]);
});

test("F2.09 a conclave is closed when its body throws", async () => {
  const host = new TestHost();
  const source = `${TEAM} let seen;
    try { await conclave([a], (room) => { seen = room; throw 1; }, { name: "m", channel: "talk" }); } catch { cotal.output(seen); }`;
  expect(outcomeOf(await host.finish(source))).toEqual({ channel: "talk" });
  expect(host.cancelled).toEqual(["/conclave:m#0"]);
  expect(host.journal.at(-1)).toMatchObject({ status: "failed", closed: true });
});

test("F2.04 a losing branch does not freeze the values of its parent", async () => {
  const source = `const list = [];
    await race({ slow: () => cotal.call("e", "c", list, { name: "slow" }), quick: () => sleep("1s") });
    cotal.output(list.push(1));`;
  expect(await evaluate(source, { slow: { after: "1h" } })).toBe(1);
});

test("a result is either rejected when it arrives or can be replayed, at any depth", async () => {
  const outcomeAt = (depth: number): Promise<unknown> =>
    evaluate(`await cotal.call("e", "c", {}, { name: "c" });`, {
      c: { result: JSON.parse("[".repeat(depth) + "]".repeat(depth)) as unknown },
    });
  expect([await outcomeAt(64), await outcomeAt(65)]).toEqual([null, "L3041"]);
});

test("countUsage is not part of a request's hash, and a simulated result has usage", async () => {
  const source = (options: string) =>
    `cotal.output((await cotal.request({ role: "triage" }, "Hello", { name: "ask", ${options} })).usage);`;
  const host = new TestHost({ ask: { result: "Hi" } });
  const result = {
    state: "completed",
    output: { requests: 1, tokens: 0, costs: [], unreported: { tokens: 0, cost: 0 } },
  };
  expect(await host.finish(source(""))).toEqual(result);
  expect(await host.finish(source("countUsage: true"))).toEqual(result);
  expect(host.performed).toHaveLength(1);
});
