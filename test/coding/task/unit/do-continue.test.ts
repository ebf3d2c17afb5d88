/** What a follow-up takes over from an earlier task, and what `cotal do` says about tests. */
import { expect, test } from "vitest";
import { reportEnd } from "../../../../coding/cli/commands/do.ts";
import { conversationOf } from "../../../../coding/cli/task/conversation.ts";
import { optionsOf } from "../../../../coding/cli/task/earlier.ts";
import { stepDetail } from "../../../../cli/workflows/run/progress.ts";
import { STEP_VIEWS, baseDescriber } from "../../../../coding/cli/progress/step-views.ts";
import { changeWith, stepsOf } from "../../support/changes.ts";

test("the conversation has every speaker in order, and is marked if it is cut", () => {
  const steps = stepsOf(
    { kind: "turn", input: { prompt: "Second, after: Before" }, result: { note: "Done" } },
    { kind: "ask", result: { approved: true, feedback: "Fine" } },
    { kind: "checkpoint", result: { note: "Shorter" } },
    { kind: "turn", input: { prompt: "Again" } },
  );
  const history = { task: "Second", earlier: { conversation: "Before" }, steps, log: ["Edit a.js"], ending: "End" };
  expect(
    conversationOf(history)
      .match(/^.*[^:\n]$/gm)
      ?.join(),
  ).toBe("Before,Second,Done,Fine,Shorter,Again,Edit a.js,End");
  const long = conversationOf({ ...history, earlier: { conversation: "😀".repeat(20_000) } });
  // The limit of 30,000 falls inside an emoji, which is left out.
  expect([long.length, long.isWellFormed()]).toEqual([29_999, true]);
  expect(long).toMatch(/^\[Earlier text is left out[^]*End$/);
});

test("earlier options apply unless they are given again, and a sandbox is never dropped", () => {
  const options = (before: object, given: object, startedBy = "me") => {
    const chosen = { coder: "claude", reviewer: "codex", check: "make", sandbox: false, isSandboxed: false, ...before };
    const task = { run: { startedBy, program: { budget: { tokens: 5 } } }, input: { chosen, pr: true } };
    return optionsOf({ session: { me: { id: "me" } } } as never, task as never, given);
  };
  const kept = { coder: "claude", reviewer: "codex", check: "make", sandbox: true, pr: true, budget: { tokens: 5 } };
  expect(options({ sandbox: true }, {})).toEqual(kept);
  expect(options({ isSandboxed: true }, { coder: "gemini" })).toEqual({ ...kept, coder: "gemini" });
  expect(() => options({}, {}, "agent")).toThrow("--check is not taken over");
  expect(() => options({ permissions: "allow" }, { check: "make" }, "agent")).toThrow("--permissions");
});

test("progress states a step's tests, and the preparation and a failing base once", () => {
  const tests = { command: "make", before: { status: "failed" as const, output: "1 failing" } };
  const base = { kind: "diff", result: { ...changeWith(undefined, { tests, setup: ["npm ci"] }), files: [] } };
  const steps = stepsOf(base, base, { kind: "diff", result: changeWith("flaky") });
  expect(steps.flatMap(baseDescriber())).toEqual([
    "Prepared: npm ci",
    "Tests before the change: FAILED (make)\n    1 failing",
  ]);
  expect(steps.slice(1).map((step) => stepDetail(step, STEP_VIEWS))).toEqual([
    "tests FAILED before the change",
    "tests FLAKY; 1 file changed, +1 -0, on b",
  ]);
});

test.each([
  ["passed", "Landed"],
  ["failed", "Its tests did not pass: FAILED"],
  ["unconfirmed", "Its tests did not pass: NOT CONFIRMED"],
  [null, "No tests were run"],
])("after landing with the tests %s, the last line says %s", (tests, text) => {
  let last = "";
  const out = { style: (_: string, line: string) => line, item: (...all: string[]) => (last = all.at(-1) ?? "") };
  const run = { state: "completed", createdAt: 0, output: { landed: true, tested: tests !== null, tests } };
  reportEnd(out as never, run as never, "main");
  expect(last).toContain(text);
});

test("a task that landed says what the checkout needs, also in JSON", () => {
  const checkoutNeeds = [{ files: ["web/package.json"], directory: "web", command: ["npm", "install"] }];
  const run = { runId: "r1", state: "completed", output: { landed: true, commit: "a".repeat(40), checkoutNeeds } };
  const printed: unknown[] = [];
  const out = { style: (_: string, text: string) => text, item: (...all: unknown[]) => printed.push(...all) };
  reportEnd(out as never, run as never, "main");
  expect(printed).toMatchObject([
    { output: { checkoutNeeds } },
    "Landed aaaaaaaaaaaa on main.",
    "The change edits web/package.json, so run this in web: npm install",
  ]);
});
