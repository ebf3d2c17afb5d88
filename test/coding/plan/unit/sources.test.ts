/** What `cotal do --plan` takes from a file or from issues, and what it tells the user about them. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type FinishedTask, finishedIn } from "../../../../coding/cli/plan/earlier-plans.ts";
import { openTaskFile, sourceOfFile } from "../../../../coding/cli/plan/from-file.ts";
import { sourceOfIssues } from "../../../../coding/cli/plan/from-issues.ts";
import { createOutput } from "../../../../cli/core/output/output.ts";
import { writeFiles } from "../../../support/changes/repository.ts";

async function sourceOf(text: string, finished: FinishedTask[] = [], options = {}) {
  const directory = mkdtempSync(join(tmpdir(), "cotal-tasks-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFiles(directory, { "tasks.md": text });
  const out = createOutput(true);
  return sourceOfFile(await openTaskFile(join(directory, "tasks.md"), "", options, out), finished, out);
}

test.for(["1. Add the store\n2. Add the routes", "- [?] A"])("the planner is offered for %j", async (text) => {
  await expect(sourceOf(text)).rejects.toMatchObject({ next: expect.stringContaining("--use-planner") });
  const { tasks, document } = await sourceOf(text, [], { usePlanner: true });
  expect([tasks, document]).toEqual([undefined, expect.stringContaining(text)]);
});

test("a doubt becomes a warning that offers the planner", async () => {
  expect((await sourceOf("- [ ] A\n- [ ] B")).warnings).toEqual([]);
  expect((await sourceOf("- [ ] A\n- [ ] B (depends on the store)")).warnings).toEqual([
    expect.stringContaining("tasks.md:2: this dependency was not understood"),
    expect.stringContaining("--use-planner"),
  ]);
});

test("a file that is run again names its finished tasks that are not ticked", async () => {
  const landed = (id: string, text: string) => ({ id, text, outcome: "landed in run r" });
  const finished = [landed("1", "Ticked"), landed("2", "Moved"), landed("4", "Test"), landed("9", "Reworded")];
  const text = "- [x] Ticked\n- [ ] New\n- [ ] Moved\n- [ ] Test\n- [ ] Test";
  expect((await sourceOf(text, finished)).warnings).toEqual([
    "Already landed in run r: 3, 4.",
    expect.stringContaining("This plan does those again"),
    "From this file, 1 task already landed in run r: Reworded",
  ]);
  expect((await sourceOf(text, finished, { usePlanner: true })).document).toContain("Leave them out:\n- Ticked");
});

test("work that is only on an integration branch is not finished", () => {
  const tasks = (["landed", "accepted", "failed"] as const).map((state) => ({ id: state, text: state, state }));
  const outcomes = (progress: object) =>
    finishedIn({ run: { runId: "r" }, tasks, ...progress }).map(({ outcome }) => outcome);
  expect(outcomes({})).toEqual(["landed in run r", "accepted without a change in run r"]);
  expect(outcomes({ integrationBranch: "b" })).toEqual([]);
  expect(outcomes({ integrationBranch: "b", delivery: { landed: true } })).toEqual(outcomes({}));
  expect(outcomes({ integrationBranch: "b", delivery: { url: "U" } })[0]).toBe("included in the pull request U");
});

const URL = "https://forge.example/acme/shop/issues";
const issueWith = (body: string, closed: number[] = []) =>
  sourceOfIssues({ issues: [{ number: 7, title: "T", body, url: `${URL}/7`, author: "" }], closed }, "ready");

test.for([
  "See #9. Depends on #12 and #13.",
  "Depends on #12 (store) and #13",
  "**Blocked by:**\r\n- [ ] #12 Add the store\r\n- #13\r\nLike #8",
  "## Dependencies\n\n- #12\n- #13",
  `Depends on issue #12, ${URL}/13`,
])("an issue names its dependencies: %j", (body) => {
  expect(issueWith(body)).toMatchObject({ tasks: [{ id: "7", after: ["12", "13"] }], warnings: [] });
});

test.for(["Depends on #12 as well as #13", "Depends on acme/other#12", "This blocks #13", "Requires #13"])(
  "an issue's order that is not read is reported: %j",
  (body) => {
    expect(issueWith(body).warnings).toEqual([expect.stringMatching(/^Issue 7 seems to give an order/)]);
  },
);

test("a dependency on a closed issue is met", () => {
  expect(issueWith("Depends on #12 and #13", [12])).toMatchObject({
    tasks: [{ after: ["13"] }],
    warnings: [expect.stringContaining("closed: 12")],
  });
});
