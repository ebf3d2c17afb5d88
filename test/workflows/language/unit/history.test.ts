/** Timelines, migrations and forks. */
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import { describeSteps, planFork, planMigration } from "../../../../shared/workflows/language/index.ts";
import { TestHost, outcomeOf } from "../../support/workflow-engine.ts";
import { PARTICIPANT_PROGRAM, SAMPLE_PROGRAMS } from "../../support/workflow-programs.ts";
import { SPAWN, expectLastStepCanBeAdded, recorded, verdictsOnRemoving } from "../../support/edited-programs.ts";

const RACE = `await race({ quick: () => sleep("1s"), slow: () => sleep("1h") });`;

test("a timeline has the input and line of each step, also in a losing branch", async () => {
  const { run } = await recorded(SPAWN + RACE);
  expect(await describeSteps(compile(SPAWN + RACE), run)).toMatchObject([
    { key: "/spawn#0", line: 1, input: { persona: "coder" } },
    { key: "/race#0", line: 2, entry: { cancel: { winner: "quick", losers: ["slow"] } } },
    { key: "/race#0/b:quick/sleep#0", input: { duration: 1000 } },
    { key: "/race#0/b:slow/sleep#0", input: { duration: 3_600_000 }, entry: { status: "cancelled" } },
  ]);
});

test.each([...SAMPLE_PROGRAMS, PARTICIPANT_PROGRAM])(
  "F2.13 adding a last step is a valid migration at any point: $name",
  (program) => expectLastStepCanBeAdded(program),
);

test.each([
  ["sleep('1s')", "ignored", "ignored"],
  ["wait(replied(a))", "ignored", "ignored"],
  ["monitor(a)", "ignored", "ignored"],
  ["ask(a, { name: 'x', schema: {} })", "ignored", "ignored"],
  ["parallel({})", "ignored", "ignored"],
  ["turn(a, { name: 'x' })", "kept", "kept"],
  ["cotal.post('c', 't', { name: 'x' })", "kept", "kept"],
  ["cotal.despawn(a)", "kept", "kept"],
  ["cotal.child(1, { name: 'x' })", "kept", "kept"],
  ["cotal.defer(() => 1, { name: 'x' })", "kept", "kept"],
  ["spawn('other')", "L5003", "overridden"],
  ["checkpoint('x', '?')", "L5004", "overridden"],
  ["notify([a], { decision: 'd', outcome: 'o' })", "L5013", "ignored"],
  ["conclave([a], log, { name: 'x' })", "L5014", "L5014"],
])("F2.13 removing %s gives %s, or %s with the caller's consent", async (step, plain, withConsent) => {
  expect(await verdictsOnRemoving(step)).toEqual([plain, withConsent]);
});

test.each([
  ["L5001", "1s", "2s"],
  ["L5001", "1h", "1ms"],
  ["L5022", "slow", "renamed"],
])("F2.13 %s: a finished race cannot change %s to %s", async (code, from, to) => {
  const { run } = await recorded(RACE);
  expect((await planMigration(compile(RACE.replace(from, to)), run)).errors).toMatchObject([{ code }]);
});

test("F2.13 a step can be inserted before an open checkpoint, which is then asked again", async () => {
  const host = await recorded(`await checkpoint("go", "Old?");`, 1);
  const program = compile(`await sleep("1s"); cotal.output((await checkpoint("go", "New?")).status);`);
  const { orphans } = await planMigration(program, host.run);
  for (const { entry } of orphans)
    host.journal.push({ ...entry, state: "settled", status: "cancelled", dropped: true });
  host.capacity = Infinity;
  expect(outcomeOf(await host.finish(program))).toBe("resolved");
  expect(host.journal.at(-1)).toMatchObject({ name: "go", restarts: 1 });

  host.journal.length = 2;
  await host.finish(`await checkpoint("go", "Old?");`);
  expect(new Set(host.performed.filter(({ name }) => name === "go").map(({ requestId }) => requestId)).size).toBe(3);
});

test("F2.13 an orphan of an unknown kind is rejected", async () => {
  const { run } = await recorded(SPAWN);
  const journal = run.journal.map((entry) => ({ ...entry, kind: "future" }));
  expect((await planMigration(compile(""), { ...run, journal })).errors).toMatchObject([{ code: "L5015" }]);
});

test("F2.14 a fork keeps earlier results, respawns or adopts agents, and can be forked again", async () => {
  const program = compile(`${SPAWN} const b = await spawn("reviewer", { onFork: "adopt" });
    const first = await turn(a, { name: "work", prompt: now() + " " + random() });
    const second = await turn(a, { name: "work" });
    await turn(b, { name: "check" });
    cotal.output([first.note, second.note]);`);
  const host = new TestHost({ work: ["one", "two", "fork", "again"].map((result) => ({ result, after: "1s" })) });
  await host.finish(program);
  for (const [runId, agent] of [
    ["fork", "coder-3"],
    ["again", "coder-4"],
  ] as const) {
    const { journal, adopted } = await planFork(program, host.run, "/turn:work#1", runId);
    expect(adopted).toEqual([{ agent: "reviewer-2", persona: "reviewer" }]);
    host.journal.splice(0, Infinity, ...journal);
    host.run = { ...host.run, runId };
    host.performed.length = 0;
    expect(outcomeOf(await host.finish(program))).toEqual(["one", runId]);
    expect(outcomeOf(await host.finish(program))).toEqual(["one", runId]);
    expect(host.performed.map(({ input }) => input)).toEqual([
      { persona: "coder" },
      { agent },
      { agent: "reviewer-2" },
    ]);
  }
});

test("a fork does not spawn an agent again that the run had despawned", async () => {
  const source = `await fanOut(["w"], async (worktree) => cotal.despawn(await spawn("a", { worktree })), { name: "all" });
    const b = await spawn("b"); await sleep("1s"); await cotal.despawn(b);`;
  const { journal } = await planFork(compile(source), (await recorded(source)).run, "/sleep#0", "fork");
  expect(journal.filter(({ kind }) => kind === "spawn").map(({ status }) => status)).toEqual(["ok", "refused"]);
});

test("F2.14 a fork inside a scope reopens it and drops the effects in progress", async () => {
  const { run } = await recorded(RACE);
  const { journal } = await planFork(compile(RACE), run, "/race#0/b:slow/sleep#0", "fork");
  expect(journal).toMatchObject([{ kind: "race", state: "pending", run: "fork" }]);
});

test.each([
  ["L5017", SPAWN, "/sleep#0"],
  ["L5018", RACE, "/race#0"],
  ["L5019", `await spawn("a", { worktree: "w" }); await sleep("1s");`, "/sleep#0"],
  ["L5020", `${SPAWN} await conclave([a], () => sleep("1s"), { name: "m" });`, "/conclave:m#0/b:body/sleep#0"],
])("F2.14 an impossible fork is %s", async (code, source, key) => {
  const { run } = await recorded(source);
  await expect(planFork(compile(code === "L5018" ? "" : source), run, key, "fork")).rejects.toThrow(code);
});
