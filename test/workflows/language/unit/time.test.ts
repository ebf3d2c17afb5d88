/** The time that a program reads after an outage, and pauses that are already over. */
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import { type Pins, planFork } from "../../../../shared/workflows/language/index.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const WOKE = 60_000;
const ANSWER = { after: "8s" };

/** The host stops at the first step that takes time, and returns at `WOKE`. */
async function afterOutage(source: string, pins: Partial<Pins> = {}) {
  const host = new TestHost({ slow: ANSWER, never: { after: "1h" } }, pins);
  host.intercept = ({ kind, name }) =>
    kind === "sleep" || name === "slow" || name === "never" ? Promise.reject(new Error("down")) : undefined;
  expect(outcomeOf(await host.finish(source))).toBe("L5012");
  Object.assign(host, { intercept: undefined, time: WOKE });
  const output = outcomeOf(await host.finish(source));
  Object.assign(host, { time: 10 * WOKE, capacity: 0 });
  expect(outcomeOf(await host.finish(source))).toEqual(output);
  return { host, output };
}

test.each([
  'sleep("8s")',
  "new Promise((resolve) => setTimeout(resolve, 8000))",
  'wait(message("c"), { name: "never", timeout: "8s" })',
  'checkpoint("slow", "Go?")',
  'cotal.call("e", "c", {}, { name: "never", deadline: "8s" }).catch(() => null)',
  'Promise.all([sleep("1s"), sleep("8s")])',
  'race({ a: () => sleep("8s"), b: () => sleep("1h") })',
  'conclave([await spawn("coder")], () => sleep("8s"), { name: "c" })',
  'waitUntil(() => now() > 0, { name: "w", every: "8s", deadline: "1h" })',
])("the time after %s is that of waking, except in a run of an earlier release", async (step) => {
  const source = `await ${step}; cotal.output([...new Set([Date.now(), +new Date(), ...(await parallel([now]))])]);`;
  expect(await evaluate(source, { slow: ANSWER, never: { after: "1h" } })).toEqual([8000]);
  expect((await afterOutage(source)).output).toEqual([WOKE]);
  expect((await afterOutage(source, { revision: 1 })).output).toEqual([8000]);
});

test("the standard language keeps the standard's clock", async () => {
  expect((await afterOutage('await sleep("8s"); cotal.output(now());', { languageVersion: "2" })).output).toBe(8000);
});

test("an outage does not change the winner of a race", async () => {
  const source = 'cotal.output((await race({ late: () => sleep("9s"), early: () => sleep("8s") })).index);';
  expect((await afterOutage(source)).output).toBe("early");
});

test("a fork that spawns an agent again reads the time that the original run read", async () => {
  const source = 'await spawn("coder", { name: "slow" }); cotal.output(now()); await sleep(now());';
  const { host } = await afterOutage(source);
  const fork = Object.assign(new TestHost(), { time: 20 * WOKE });
  fork.journal.push(...(await planFork(compile(source), host.run, "/sleep#0", "run")).journal);
  expect(outcomeOf(await fork.finish(source))).toBe(WOKE);
});

test.each([
  "sleep(left)",
  "sleep(`${left}ms`)",
  'wait(message("c"), { name: "slow", timeout: left })',
  'checkpoint("slow", "Go?", { timeout: left, onExpiry: "proceed" })',
])("%s ends at once if its time has passed", async (step) => {
  const until = (target: number) => `await sleep(2000); const left = ${target} - Date.now();
    try { await ${step}; cotal.output(now()); } catch { cotal.output("refused"); }`;
  expect(await evaluate(until(1000), { slow: ANSWER })).toBe(2000);
  expect(await evaluate(until(3000), { slow: ANSWER })).toBe(3000);
  expect(await evaluate(until(Number.NaN), { slow: ANSWER })).toBe("refused");
  expect(await evaluate(until(1000), { slow: ANSWER }, { revision: 1 })).toBe("refused");
});
