/** Text that was sliced through a character. */
import { expect, test } from "vitest";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const HALF = 'const text = "ok 😀".slice(0, 4); const a = await spawn("coder");';
const REPAIRED = "ok \ufffd";

test.each([
  'cotal.post("c", text, { name: "s" })',
  'cotal.call("e", "c", { list: [text] }, { name: "s" })',
  'turn(a, { name: "s", prompt: text })',
  'ask(a, { name: "s", prompt: text, schema: {} })',
  'checkpoint("s", text)',
  'notify([a], { decision: text, outcome: "o" })',
])("%s gets a replacement character, and replays", async (step) => {
  const host = new TestHost();
  const source = `${HALF} await ${step}; cotal.output(text);`;
  expect([outcomeOf(await host.finish(source)), outcomeOf(await host.finish(source))]).toEqual([REPAIRED, REPAIRED]);
  expect(host.performed).toHaveLength(2);
  expect(JSON.stringify(host.performed[1]?.input)).toContain(REPAIRED);
});

test("a branch can return it or throw it", async () => {
  expect(await evaluate(`${HALF} cotal.output(await parallel({ a: () => text }));`)).toEqual({ a: REPAIRED });
  const source = `${HALF} try { await parallel({ a: () => { throw { message: text }; } }); }
    catch (error) { cotal.output(error.message); }`;
  expect(await evaluate(source)).toBe(REPAIRED);
});

test("a run of an earlier release still gets the error that it may have caught", async () => {
  expect(await evaluate(`${HALF} cotal.output(text);`, {}, { revision: 0 })).toBe("L3041");
});
