/** A review shows a pass only for tests and verdicts of the very change that waits. */
import { expect, test } from "vitest";
import { evidenceOf } from "../../../console/server/review-evidence.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

const counts = { moreFiles: 0, added: 1, removed: 0, behind: 0 };
const change = { worktree: "work", base: "a".repeat(40), commit: "b".repeat(40), branch: "b", files: ["f"], ...counts };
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

function evidence(names: string) {
  const spawns = [
    { kind: "spawn", result: { agent: "near", worktree: "work" } },
    { kind: "spawn", result: { agent: "far", worktree: "other" } },
  ];
  const steps = [...spawns, ...names.split(" ").map((name) => STEPS[name])].map(
    (step, at) => ({ key: String(at), depth: 0, state: "ok", startedAt: at, endedAt: at + 1, ...step }) as RunStep,
  );
  return evidenceOf(steps, change);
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
  ["turn commit format otherCommit pass", "warn", "No command is named as a test"],
  ["turn commit format", "warn", "No command is named as a test"],
  ["turn commit running", "warn", "Not confirmed"],
  ["turn pass format commit", "warn", "Not confirmed"],
  ["turn commit pass badLint", "warn", "Passed, but another command did not"],
])("after %s, the tests are %s: %s", (names, tone, title) => {
  expect(evidence(names).tests).toMatchObject({ tone, title });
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
