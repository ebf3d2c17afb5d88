/** The stages of a task, and what becomes of the user's messages, in simulated runs of the real workflows. */
import { expect, onTestFinished, test, vi } from "vitest";
import { wasDeclined } from "../../../../coding/contract/declined.ts";
import { finalLines, liveLines } from "../../../../coding/cli/progress/lines.ts";
import { obstacleToMessages } from "../../../../coding/cli/progress/messages.ts";
import { stagesOf } from "../../../../coding/cli/progress/stages.ts";
import { describeStep } from "../../../../coding/cli/progress/step-text.ts";
import { trackRecentWork } from "../../../../services/manager/runner/drivers/acp/recent-work.ts";
import { createRedactor } from "../../../../services/manager/runner/secrets/redact.ts";
import { readWorkflow } from "../../../../shared/workflows/client/read-workflow.ts";
import { compile } from "../../../../shared/application/language.ts";
import { dryRun, parseScript } from "../../../../shared/workflows/language/index.ts";
import { Simulator } from "../../../../shared/workflows/language/simulation/simulator.ts";
import { editedDo } from "../../support/released-workflows.ts";

const BUILT_IN = compile(readWorkflow("coding/workflows/templates/do.js").source);
const MESSAGE = { id: "m1", text: "Use tabs" };
const [base, commit] = ["a".repeat(40), "b".repeat(40)];
const CHANGE = {
  worktree: "w",
  branch: "b",
  base,
  commit,
  files: ["a"],
  moreFiles: 0,
  added: 1,
  removed: 0,
  behind: 0,
};
const EVIDENCE = { tree: "t", recentSubjects: [], setup: [], findings: [], moreFindings: 0 };
const style = (_name: string, text: string): string => text;

/** `signals` are sent when the first step with that name starts. */
async function simulate(script: object = {}, signals: Record<string, object[]> = {}, program = BUILT_IN) {
  const unsent = new Map(Object.entries(signals));
  const perform = Reflect.get(Simulator.prototype, "perform");
  const spy = vi.spyOn(Simulator.prototype, "perform").mockImplementation(function (this: Simulator, request) {
    for (const value of unsent.get(request.name) ?? []) this.signal("messages", value, "ada.cli");
    unsent.delete(request.name);
    return perform.call(this, request);
  });
  onTestFinished(() => spy.mockRestore());
  const options = { input: { task: "Fix it" }, script: parseScript(script), defaults: true };
  const { result, logs, steps: views } = await dryRun(program, options);
  spy.mockRestore();
  // No time passes in a simulation, so a step's position stands for its time.
  const steps = views.map(({ key, entry, input }, index) => ({
    ...entry,
    key,
    state: entry.status,
    startedAt: index,
    agent: input?.agent?.replace(/-\d+$/, ""),
  }));
  const log = logs.map(({ text, afterSteps }, id) => ({ id, text, at: afterSteps }));
  const stages = stagesOf({ run: { log, endedAt: 0 }, steps });
  return {
    steps,
    run: { name: "do.js", state: result.state, error: result.error },
    lines: stages.map(({ state, text }) => `${state}: ${text}`),
    prompts: (name: string) => views.filter(({ entry }) => entry.name === name).map(({ input }) => input.prompt),
  };
}

const tested = (after: object) => ({
  result: { evidence: { tests: { command: "make", before: { status: "passed", output: "" }, after } } },
});

test("a task has a stage for each thing that the user cares about, and says why another round began", async () => {
  const counts = { passed: 13, failed: 0, skipped: 0 };
  const runs = [tested({ status: "failed", output: "" }), tested({ status: "passed", output: "", counts })];
  expect((await simulate({ test: runs })).lines).toEqual([
    "done: Prepared the worktree. Tests before the change: passed",
    "done: The coder finished",
    "failed: Tests: FAILED",
    "info: Back to the coder, because the tests fail (test).",
    "done: The coder finished",
    "done: Tests: 13 passed",
    "done: The reviewer approved",
    "info: Approved",
    "done: The change landed",
  ]);
});

test.each([
  ["passed", "done"],
  ["flaky", "warning"],
  ["unconfirmed", "warning"],
  ["failed", "failed"],
  ["cannot-run", "failed"],
])("tests that are %s are shown as %s, before the change, after it and after a rebase", (status, state) => {
  const run = { status, output: "", counts: { passed: 3, failed: 0, skipped: 0 } };
  const stateOf = (kind: string, name: string, result: object) =>
    describeStep({ kind, name, state: "ok", result }).state;
  const changeWith = (tests: object) => ({
    ...CHANGE,
    evidence: { ...EVIDENCE, tests: { command: "make", ...tests } },
  });
  const before = { status: "passed", output: "" };
  expect(stateOf("diff", "base", changeWith({ before: run }))).toBe(state);
  for (const name of ["test", "quick-check", "own-name"])
    expect(stateOf("diff", name, changeWith({ before, after: run }))).toBe(state);
  expect(stateOf("land", "land", { landed: true, tests: status })).toBe(state === "done" ? "done" : "warning");
});

test.each([
  ["0.3.0", "info: The step test exited with 0"],
  ["0.4.0", "done: Tests: passed"],
] as const)("an edited copy from %s has stages too, but takes no messages", async (version, tests) => {
  const { lines, steps } = await simulate({}, {}, compile(editedDo(version)));
  expect(lines.slice(-5)).toEqual([
    "done: The coder finished",
    tests,
    "done: The reviewer approved",
    "info: Approved",
    "done: The change landed",
  ]);
  expect(obstacleToMessages(steps)).toBe("its workflow takes no messages");
});

test.each([
  ["base", [true]],
  ["code", [false, true]],
  ["test", [false, true]],
  ["review", [false, true]],
  ["accept", [false, true]],
])("a message that is sent during the step %s reaches the coder and the reviewer before landing", async (step, had) => {
  const { prompts, lines, run } = await simulate({}, { [step]: [MESSAGE] });
  expect(prompts("code").map((prompt) => prompt.includes("The user writes: Use tabs"))).toEqual(had);
  expect(prompts("review").at(-1)).toContain("Use tabs");
  expect(lines).toContain("done: The coder has read your message");
  expect(run.state).toBe("completed");
});

test("a message that the coder read during its turn causes no round, and the reviewer still gets it", async () => {
  const { prompts, lines } = await simulate({ code: { result: { steered: ["m1"] } } }, { code: [MESSAGE] });
  expect([prompts("code").length, prompts("review")]).toEqual([1, [expect.stringContaining("Use tabs")]]);
  expect(lines).toContain("done: The coder has read your message");
});

test("a message is not called read if its turn failed, or if the run never received it", async () => {
  const { lines } = await simulate({ code: { error: "crashed" } }, { base: [MESSAGE] });
  expect(lines).toContain("warning: The task ended before the coder had handled your message");

  const { steps } = await simulate();
  const sent = [{ ...MESSAGE, at: Infinity, isQueued: true }];
  const stateOf = (endedAt?: number) => stagesOf({ run: { log: [], endedAt }, steps, sent }).at(-1).state;
  expect([stateOf(), stateOf(1)]).toEqual(["waiting", "warning"]);
});

test("an interrupted turn leads to a question, and the next turn has its request and its messages", async () => {
  const code = [{ error: "its turn was interrupted" }, {}];
  const { lines, prompts, run } = await simulate({ code }, { base: [MESSAGE], code: [{ interrupt: true }] });
  expect(prompts("decide")).toEqual([expect.stringContaining("interrupted")]);
  expect(prompts("code")[1]).toMatch(/had this request:\nFix it[^]*Use tabs$/);
  expect([run.state, lines]).toEqual(["completed", expect.arrayContaining(["info: The coder was interrupted"])]);

  const failed = await simulate({ code });
  expect([failed.run.state, failed.lines.at(-1)]).toEqual(["failed", "failed: The coder's turn failed"]);
});

test("messages are refused while the task could not pass them on", async () => {
  const { steps } = await simulate();
  const during = (name: string) => {
    const index = steps.findIndex((step) => step.name === name);
    return obstacleToMessages([...steps.slice(0, index), { ...steps[index], state: "pending" }]);
  };
  expect(["base", "code", "review", "accept", "land"].map(during)).toEqual([
    undefined,
    undefined,
    undefined,
    expect.stringContaining("answer with a note"),
    expect.stringContaining("being delivered"),
  ]);
});

test.each([
  [{ accept: { result: { approved: false } } }, true],
  [{ code: { result: { status: "blocked" } }, decide: { result: { approved: false } } }, true],
  [{ accept: { result: { approved: false, note: "Again" } }, code: [{}, { error: "crashed" }] }, false],
  [{ land: { result: { landed: false, reason: "no-changes" } } }, false],
])("with the script %j, the run fails, and counts as declined: %s", async (script, expected) => {
  const { run, steps } = await simulate(script);
  expect([run.state, wasDeclined(run, steps)]).toEqual(["failed", expected]);
});

test("a running turn shows its program, its cost and its tool calls, or the end of its usage limit", () => {
  const steps = [{ key: "a", kind: "turn", name: "code", state: "pending", agent: "coder", startedAt: 0 }];
  const cost = { amount: 0.21, currency: "USD" };
  const activities = new Map([["coder", { calls: [{ title: "Run npm test", state: "running" }], text: "Testing." }]]);
  const linesFor = (fields: object) => {
    const agents = [{ name: "coder", agent: "claude", state: "working", cost, ...fields }];
    const [stage] = stagesOf({ run: { log: [] }, steps, live: { agents, activities, tests: [] } });
    return liveLines(stage, { style, columns: 50 }, 64_000, 8);
  };
  expect(linesFor({})).toEqual([
    "● Claude Code is coding       1 min 4 s  0.21 USD",
    "    > Testing.",
    "    Run npm test",
  ]);
  const [limited] = linesFor({ state: "paused", usageLimit: { resetsAt: Date.UTC(2040, 5, 15) } });
  expect(limited).toMatch(/^○ Claude Code has reached its usage limit, until .*2040/);
});

test("a failed stage names the failed tests that the end of the output does not", () => {
  const detailOf = (failures: string[]) => {
    const before = { status: "failed", output: "not ok 1 - first\n# fail 2", failures };
    const result = { ...CHANGE, evidence: { ...EVIDENCE, tests: { command: "make", before } } };
    return describeStep({ kind: "diff", name: "base", state: "ok", result }).detail;
  };
  expect(detailOf(["first"])).toBe("not ok 1 - first\n# fail 2");
  expect(detailOf(["first", "second"])).toBe("not ok 1 - first\n# fail 2\nFailed: second");
  expect(detailOf("AB CD EF GH IJ KL".split(" "))).toMatch(/Failed: IJ\nMore tests failed.$/);
});

test("what an agent writes cannot move the cursor or pass for a stage", () => {
  const text = "a\u001b[2J\n✓ Tests: passed\r";
  const activity = { text, calls: [{ title: text, state: "done" }] };
  const stage = { key: "a", state: "info", startedAt: 0, text, quote: text, detail: text, output: text, activity };
  const layout = { style, columns: 80 };
  const printed = [...finalLines(stage, layout), ...liveLines(stage, layout, 0, 8)].join("\n");
  expect(printed).toContain(String.raw`a\u{1b}[2J`);
  expect(printed).not.toMatch(/[\u001b\r]|^✓/m);
});

test("a runner reports its last five tool calls by their latest titles, without secrets", () => {
  const recent = trackRecentWork({ clean: createRedactor(["hunter2"]).redactWords }, "/repository");
  for (const id of "123456")
    recent.setCall({ toolCallId: id, title: `Edit /repository/${id}.ts`, status: "completed" });
  recent.setCall({ toolCallId: "7", title: "Terminal", kind: "execute" });
  recent.setCall({ toolCallId: "7", rawInput: { command: "login hunter2" } });
  expect(recent.read().calls).toEqual([
    ...[3, 4, 5, 6].map((id) => ({ title: `Edit ${id}.ts`, state: "done" })),
    { title: expect.stringMatching(/^Run login (?!hunter2)/), state: "running" },
  ]);
});
