/** The steps `exec`, `diff` and `land` in the workflow language: their checks, replays and migrations. */
import { expect, test } from "vitest";
import { STEPS, check } from "../../../../shared/application/language.ts";
import { StepTable } from "../../../../shared/workflows/language/library/step-table.ts";
import { expectLastStepCanBeAdded, repeats, verdictsOnRemoving } from "../../../workflows/support/edited-programs.ts";
import { expectSameAfterEveryStop } from "../../../workflows/support/stopped-runs.ts";
import { TestHost, evaluate, outcomeOf } from "../../../workflows/support/workflow-engine.ts";
import type { SampleProgram } from "../../../workflows/support/workflow-programs.ts";

const EARLIER = { revision: 2 };
const COMMIT = JSON.stringify("0".repeat(40));

const WORKSPACE_PROGRAM: SampleProgram = {
  name: "exec, diff and land",
  source: `
    const tests = await map([1, 2], (n) => cotal.exec("test", { name: "test", worktree: "fix", input: n }));
    const slow = await cotal.exec("test", { name: "slow", timeout: "1s" });
    const change = await cotal.diff("fix", { name: "change" });
    await checkpoint("accept", "Land it?", { change });
    const results = await map([1, 2], () => cotal.land(change, { name: "land", check: "test" }));
    cotal.output([tests.map(({ ok }) => ok), slow.stopped, change.files, results.map(({ landed }) => landed)]);`,
  script: {
    test: [{ result: { exitCode: 2 } }, { after: "1s" }],
    slow: { after: "1m" },
    change: { result: { files: ["a.js"] } },
    accept: {},
    land: [{ result: { reason: "check-failed" } }, {}],
  },
  output: [[false, true], "timeout", ["a.js"], [false, true]],
};

test("the sample program uses every added step", () => {
  const ofCore = new StepTable(undefined).signatures;
  const added = [...STEPS.signatures.keys()].filter((kind) => !ofCore.has(kind));
  expect(added.filter((kind) => !WORKSPACE_PROGRAM.source.includes(`${kind}(`))).toEqual([]);
});

test("F2.12 a stop at every append gives the same result", () => expectSameAfterEveryStop(WORKSPACE_PROGRAM));

test("F2.13 adding a last step is a valid migration at any point", () => expectLastStepCanBeAdded(WORKSPACE_PROGRAM));

test.each([
  ["cotal.exec('test', { name: 'x' })", "kept", "kept"],
  ["cotal.diff('fix', { name: 'x' })", "kept", "kept"],
])("F2.13 removing %s gives %s, or %s with the caller's consent", async (step, plain, withConsent) => {
  expect(await verdictsOnRemoving(step)).toEqual([plain, withConsent]);
});

test("a renamed command would run again", async () => {
  const program = (name: string): string =>
    `await cotal.exec("deploy", { name: "${name}" }); await checkpoint("go", "Go?");`;
  expect(await repeats(program("ship"), program("ship-2"))).toEqual(["/exec:ship#0 /exec:ship-2#0"]);
});

test.each([
  ["L3011", "await cotal.land(cotal.input, { name: 'x', via: 'mail' });"],
  ["L3048", "await cotal.diff('../x', { name: 'x' });"],
  ["L4016", "await cotal.exec('npm test', { name: 'x' });"],
  ["L4016", "await cotal.land('fix', { name: 'x' });"],
])("F2.02 %s is reported for %j", (code, source) => {
  expect(check(source, "x.js")).toMatchObject([{ code, severity: "error" }]);
  expect(check(source, "x.js", "2")).toMatchObject([{ code, severity: "error" }]);
});

test("cotal.diff refuses an unknown field of its option review", async () => {
  const source = `await cotal.diff("w", { name: "d", review: { base: ${COMMIT}, commit: ${COMMIT}, pul: {} } });`;
  expect([await evaluate(source), await evaluate(source, {}, EARLIER)]).toEqual(["L3011", null]);
});

test("a command's text that was sliced through a character gets a replacement character, and replays", async () => {
  const repaired = "ok \ufffd";
  const host = new TestHost();
  const source = `const text = "ok 😀".slice(0, 4);
    await cotal.exec("test", { name: "s", args: [text], input: text }); cotal.output(text);`;
  expect([outcomeOf(await host.finish(source)), outcomeOf(await host.finish(source))]).toEqual([repaired, repaired]);
  expect(host.performed).toHaveLength(1);
  expect(JSON.stringify(host.performed[0]?.input)).toContain(repaired);
});
