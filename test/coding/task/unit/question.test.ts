/** What a checkpoint's question states, and how it is answered. */
import { expect, test } from "vitest";
import { waitingLines } from "../../../../cli/workflows/run/progress.ts";
import { menuOf } from "../../../../cli/workflows/run/questions.ts";
import { approvalOf } from "../../../../services/workflow/effects/checkpoint.ts";
import { describeChange } from "../../../../coding/contract/change-summary.ts";
import { questionSummary } from "../../../../coding/contract/question.ts";
import { CHANGE, changeWith, stepsOf } from "../../support/changes.ts";
import { STEP_VIEWS } from "../../../../coding/cli/progress/step-views.ts";

test("a change without evidence is described as in released versions", () => {
  expect(questionSummary({ prompt: "Land?", change: CHANGE })).toBe(`\n\n${describeChange(CHANGE)}`);
});

test("the test result and the warnings survive a long prompt and many files", () => {
  const long = "x".repeat(20_000);
  const paths = Array.from({ length: 50 }, () => long);
  const skipped = paths.map((path) => ({ kind: "skipped-test" as const, path, detail: long }));
  const findings = [...skipped, { kind: "secret" as const, path: ".env" }];
  const change = { ...changeWith("failed", { findings, message: long }), files: paths, ignored: paths, branch: long };
  const summary = questionSummary({ prompt: long, change, review: { approved: false, feedback: long } });
  const run = { row: { runId: "r", name: "do.js" }, admission: { caller: { owner: "o" } } };
  const { prompt } = approvalOf(run as never, "accept", long, summary);
  expect(prompt.length).toBeLessThanOrEqual(8000);
  expect(prompt).toMatch(/^x{500}[^]*\nTests: FAILED[^]*\nReview: CHANGES REQUESTED.*\nWarning: Possible secret: .env/);
  expect(prompt).toContain("And 39 more");
  expect(prompt.endsWith(`\n\n${describeChange(change)}`)).toBe(true);
});

test("each choice has its own key, and the command that gives it", () => {
  const keys = (...choices: string[]) => [...menuOf({ choices, mayRemember: false }).keys()].join("");
  expect([keys("retry", "land anyway"), keys("skip", "redo", "revert")]).toEqual(["ransl", "1r3nsl"]);
  const input = { prompt: "Stuck", change: changeWith("flaky"), choices: ["retry", "land anyway"] };
  const text = stepsOf({ kind: "checkpoint", input }).flatMap((step) => waitingLines("r", step, STEP_VIEWS));
  expect(text.join("\n")).toMatch(
    /Tests: FLAKY[^]*land anyway: cotal run answer r 0 --choice 'land anyway'\n {2}send a note: .*\n {2}stop: /,
  );
});
