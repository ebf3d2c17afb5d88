/** A review shows a pass only for tests and verdicts of the very change that waits. */
import { expect, test } from "vitest";
import { evidenceOf } from "../../../../coding/console/server/review-evidence.ts";
import type { Verdict } from "../../../../coding/contract/review.ts";
import { CHANGE as change, changeWith, stepsOf } from "../../support/changes.ts";

const diff = (result: object) => ({ kind: "diff", input: { worktree: "work" }, result });
const exec = (command: string, ok = true, worktree = "work") => ({
  kind: "exec",
  input: { command, worktree },
  result: { ok, exitCode: ok ? 0 : 1, stdout: "", stderr: "" },
});
const ask = (result: unknown, agent = "near", prompt = "") => ({
  kind: "ask",
  input: { agent, prompt, schema: { approved: "boolean" } },
  result,
});
const STEPS: Record<string, object> = {
  turn: { kind: "turn", input: { agent: "near" }, result: { note: "Tests: passed" } },
  farTurn: { kind: "turn", input: { agent: "far" } },
  commit: { kind: "diff", input: { worktree: "work" }, result: change },
  otherCommit: { kind: "diff", input: { worktree: "work" }, result: { ...change, commit: "c".repeat(40) } },
  passed: diff(changeWith("passed")),
  failed: diff(changeWith("failed")),
  unconfirmed: diff(changeWith("unconfirmed")),
  missing: diff(changeWith("cannot-run")),
  otherPassed: diff({ ...changeWith("passed"), commit: "c".repeat(40) }),
  restore: diff(changeWith()),
  refused: diff(changeWith(undefined, { refusal: { of: "files", output: "", cannotRun: false } })),
  secret: diff(changeWith("passed", { findings: [{ kind: "secret", path: ".env" }] })),
  pass: exec("test"),
  fail: exec("test", false),
  farPass: exec("test", true, "other"),
  running: { ...exec("test"), result: undefined, state: "pending", endedAt: undefined },
  format: exec("format"),
  badLint: exec("lint", false),
  yes: ask({ approved: true, feedback: "Fine" }),
  no: ask({ approved: false }, "near", "Security"),
  silent: ask(null, "near", "Style"),
  scripted: ask({ approved: true, feedback: "[scripted] Looks good to reviewer." }),
  farYes: ask({ approved: true }, "far"),
  farYesOnCommit: ask({ approved: true }, "far", `Read ${change.commit}`),
};

function evidence(names: string, review?: Verdict, input: object = { check: "test" }) {
  const spawns = [
    { kind: "spawn", result: { agent: "near", worktree: "work" } },
    { kind: "spawn", result: { agent: "far", worktree: "other" } },
  ];
  const steps = stepsOf(...spawns, ...names.split(" ").map((name) => STEPS[name] ?? {}));
  // What the workflow passes claims a pass.
  return evidenceOf(steps, changeWith("passed"), input, review);
}

test.each([
  ["turn commit pass yes", "good", "Passed"],
  ["turn format pass farTurn commit", "good", "Passed"],
  ["turn commit fail pass", "good", "Passed"],
  ["turn commit pass fail", "bad", "Failed"],
  ["turn commit", "warn", "No tests were run"],
  ["pass", "warn", "No tests were run"],
  ["turn commit farPass", "warn", "No tests were run"],
  ["turn otherCommit pass turn commit", "warn", "No tests were run"],
  ["turn commit turn pass", "warn", "No tests were run"],
  ["turn commit format otherCommit pass", "warn", "Unknown"],
  ["turn commit format", "warn", "Unknown"],
  ["turn commit badLint", "bad", "A command failed"],
  ["turn restore passed yes restore", "good", "Passed"],
  ["turn missing passed", "good", "Passed"],
  ["turn failed restore", "bad", "Failed"],
  ["turn failed passed", "warn", "Flaky"],
  ["turn unconfirmed", "warn", "Not confirmed"],
  ["turn passed fail", "bad", "Failed"],
  ["turn otherPassed turn restore", "warn", "No tests were run"],
  ["turn commit running", "warn", "Not confirmed"],
  ["turn pass format commit", "warn", "Not confirmed"],
  ["turn commit pass badLint", "warn", "Passed, but another command did not"],
])("after %s, the tests are %s: %s", (names, tone, title) => {
  expect(evidence(names).tests).toMatchObject({ tone, title });
});

test.each([
  ["no-new-failures", "warn", "Failed, but no new failures"],
  ["unconfirmed", "warn", "Failed as before, and not confirmed"],
  ["incomplete", "bad", "Failed"],
] as const)("old failures with the result %s are named, and are an objection", (result, tone, title) => {
  const [none, old] = [[], ["<b>adds</b>"]].map((names) => ({ count: names.length, names }));
  const failed = { status: "failed", output: "" };
  const byName = { result, newlyFailing: none, fixed: none, noLongerRun: none, stillFailing: old };
  const tested = changeWith("failed", { tests: { command: "t", before: failed, after: failed, byName } });
  const { tests, objections } = evidenceOf(stepsOf(diff(tested)), tested, { check: "test" }, undefined);
  expect(tests).toMatchObject({ tone, title });
  expect(tests.entries.map(({ text }) => text)).toContain('Still failing: "<b>adds</b>"');
  expect(objections).toEqual([`Tests: ${title.toLowerCase()}.`]);
});

test.each([
  ["turn commit pass yes", "good", "Approved"],
  ["turn yes commit", "good", "Approved"],
  ["turn commit farYesOnCommit", "good", "Approved"],
  ["turn commit yes no", "bad", "Changes requested"],
  ["turn commit yes silent", "warn", "Partly reviewed"],
  ["turn commit", "warn", "Not reviewed"],
  ["turn commit silent", "warn", "Not reviewed"],
  ["turn commit scripted", "warn", "Not reviewed"],
  ["turn commit farYes", "warn", "Not reviewed"],
  ["turn otherCommit yes turn commit", "warn", "Not reviewed"],
])("after %s, the verdict is %s: %s", (names, tone, title) => {
  expect(evidence(names).verdict).toMatchObject({ tone, title });
});

test("a command's name does not make it the tests", () => {
  expect(evidence("turn commit pass", undefined, {}).tests).toMatchObject({
    title: "Unknown",
    entries: [{ text: "test: exit code 0" }],
  });
});

test.each([
  ["turn passed restore", []],
  ["turn unconfirmed", ["Tests: not confirmed."]],
  ["turn secret restore", ["Possible secret: .env"]],
  ["turn refused passed", ["A Git hook refused the commit's files."]],
  ["turn passed no", ["The reviewer asked for changes."]],
])("after %s, approving needs a confirmation of %j", (names, objections) => {
  expect(evidence(names, { approved: true, feedback: "Fine" }).objections).toEqual(objections);
});

test("a review that did not happen needs a confirmation, although its answer approves", () => {
  expect(evidence("turn passed restore", { approved: true, feedback: "Denied", reviewed: false })).toMatchObject({
    verdict: { tone: "bad", title: "Not reviewed" },
    objections: ["The reviewer could not review the change."],
  });
});
