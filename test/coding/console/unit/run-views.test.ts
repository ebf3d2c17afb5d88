/** What the console says about a task's landing and its steps. */
import { expect, test } from "vitest";
import { landingOf } from "../../../../coding/console/server/outcome.ts";
import { setbackOf } from "../../../../console/server/runs/setback.ts";
import { changeWith } from "../../support/changes.ts";
import { stateText } from "../../../../console/web/runs/text.ts";

const step = (kind, fields = {}) => ({ key: `/${kind}#0`, depth: 0, kind, state: "pending", startedAt: 0, ...fields });

test("a completed run says whether the last attempt for each worktree landed", () => {
  const land = (worktree, result, fields = {}) =>
    step("land", { state: "ok", input: { change: { worktree } }, result, ...fields });
  const landed = { landed: true, commit: "a".repeat(40) };
  const conflict = { landed: false, reason: "conflict", detail: "a.js conflicts" };
  const shown = (...steps) => [stateText({ state: "completed", landing: landingOf(steps) }), landingOf(steps)?.text];
  expect(shown(step("exec"))).toEqual(["completed", undefined]);
  expect(shown(land("a", conflict), land("a", landed))).toEqual(["completed", "Landed aaaaaaaaaaaa"]);
  expect(shown(land("a", conflict), land("b", landed))).toEqual(["not landed", "Not landed: a.js conflicts"]);
  expect(shown(land("a", { landed: false, url: "u" }))).toEqual(["completed", "Opened the pull request u"]);
  for (const [state, text] of [
    ["merged", "completed"],
    ["closed", "not landed"],
  ]) {
    const result = { state, number: 1, url: "u", items: [], needsRebase: false, ignored: [] };
    const end = step("call", { state: "ok", input: { args: { worktree: "a" } }, result });
    expect(shown(land("a", conflict), end)).toEqual([text, `The pull request u was ${state}`]);
  }
  const failed = land("a", undefined, { state: "failed", error: { message: "no manager" } });
  expect(shown(failed)).toEqual(["not landed", "Landing was not confirmed: no manager"]);
});

test.each([
  ["exec", { ok: false, exitCode: 1, stdout: "", stderr: "" }, "exit code 1"],
  ["exec", { ok: true, exitCode: 0, stdout: "", stderr: "" }, undefined],
  ["land", { landed: false, reason: "conflict" }, "not landed"],
  ["diff", changeWith("failed"), "tests failed"],
  ["diff", changeWith("passed"), undefined],
  ["diff", changeWith(undefined, { refusal: { of: "files", output: "", cannotRun: false } }), "refused by a hook"],
])("a %s step with the result %j is marked %s", (kind, result, text) => {
  expect(setbackOf(step(kind, { state: "ok", result }))).toBe(text);
});
