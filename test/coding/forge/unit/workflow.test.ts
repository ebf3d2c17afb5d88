/** What the built-in workflows write to a forge, and what they report about a pull request. */
import { expect, test } from "vitest";
import { planSource } from "../../../../coding/cli/plan/program.ts";
import { quotePart } from "../../../../coding/manager/forge/markdown.ts";
import { closedIssues } from "../../../../coding/contract/forge-text.ts";
import { readWorkflow } from "../../../../shared/workflows/client/read-workflow.ts";
import { compile } from "../../../../shared/application/language.ts";
import { dryRun, parseScript } from "../../../../shared/workflows/language/index.ts";

const TASK_SOURCE = readWorkflow("coding/workflows/templates/do.js").source;
const TASK = compile(TASK_SOURCE);

async function simulate(input: object, script: object, program = TASK) {
  const simulation = await dryRun(program, {
    input: { task: "Fix it", ...input },
    script: parseScript(script),
    defaults: true,
  });
  const inputsOf = (name: string) =>
    simulation.steps.filter(({ entry }) => entry.name === name).map((step) => step.input);
  return { ...simulation, inputsOf };
}

test.each([
  "This does not fix #7",
  "Closes: acme/shop#7",
  "**resolves** [#7](x)",
  "FIXED\nGH-7",
  "reopens !7",
  "fixes <https://example.com/acme/shop/issues/7>",
])("%j closes nothing once it is quoted", (text) => {
  expect([closedIssues(text).length, closedIssues(quotePart(text))]).toEqual([1, []]);
});

const inPlan = (issue?: number) => ({
  id: "a",
  context: "",
  from: { worktree: "w", run: "r", use: "branch" },
  integrationBranch: "b",
  ...(issue && { issue }),
});

test.each([
  ["a code fence", {}, "```text\nfix: sum\n\nBody\n```", "fix: sum\n\nBody\n\n"],
  ["a fence inside it", {}, "Sum\n\n```\n1\n```", "Sum\n\n```\n1\n```\n\n"],
  ["another issue", {}, "Sum\n\nDoes not fix #7.", "Sum\n\nDoes not fix issue #7.\n\n"],
  [
    "the user's issue",
    { task: "Fix #7" },
    "Sum, which fixes #7 and fixes #8",
    "Sum, which fixes #7 and fixes issue #8\n\n",
  ],
  ["the issue of a trigger", { issue: { number: 8 }, task: "Fix #7" }, "Fix #7, fix #8", "Fix issue #7, fix #8\n\n"],
  ["a plan's issue", { partOfPlan: inPlan(3) }, "Sum", "Sum\n\nCloses: #3\n"],
  ["a plan's task that names an issue", { partOfPlan: inPlan(), task: "Fix #1" }, "Sum", "Sum\n\nCloses: #1\n"],
])("the commit message with %s", async (_title, input, commitMessage, expected) => {
  const { inputsOf } = await simulate(input, { message: { result: { commitMessage } } });
  expect(inputsOf("change")[0].message).toBe(`${expected}Assisted-by: coder`);
});

test("a plan's title closes nothing, and only the tasks that stand for issues get their numbers", async () => {
  const tasks = [{ id: "12", text: "Sum", check: "", after: [] }];
  const plan = compile(planSource(TASK_SOURCE));
  for (const tasksAreIssues of [true, false]) {
    const { inputsOf } = await simulate({ task: "Fix #1", tasks, pr: true, tasksAreIssues }, {}, plan);
    expect(inputsOf("task")[0].input.partOfPlan.issue).toBe(tasksAreIssues ? 12 : undefined);
    expect(inputsOf("land").at(-1).pullRequest.title).toBe("Fix issue #1");
  }
});

const FOLLOWED = { pr: true, follow: true };
const feedback = (fields: object) => ({ result: { state: "open", number: 2, url: "URL", items: [], ...fields } });
const MERGED = feedback({ state: "merged", commit: "abc" });
const files = (tree: string, message = "Sum") => ({ result: { evidence: { tree, message } } });

test.each([
  ["edits nothing after a colleague's push", "check", [files("theirs"), files("theirs")], "changed nothing", true],
  ["edits a file after it", "check", [files("theirs"), files("edited")], "updated the change", false],
  ["corrects the message", "check", [null, files("first", "fix: sum")], "changed only the commit message", false],
  ["has nothing to do after a clean rebase", "conflict", [files("moved"), files("moved")], "changed nothing", false],
])("the reply is true if the coder %s", async (_title, kind, [rebase, second], claim, isUnfixed) => {
  const news = feedback({ items: [{ id: "a", kind, text: "Wrong" }], needsRebase: rebase !== null });
  const script = {
    feedback: [news, MERGED],
    test: [files("first"), second],
    rebase: rebase ?? {},
    code: { result: { note: "@ada, fix #7" } },
  };
  const { inputsOf } = await simulate(FOLLOWED, script);
  const { body, quotes } = inputsOf("comment")[0].args;
  expect([body.endsWith(`The coder ${claim}, and says:`), quotes]).toEqual([true, [{ text: "@ada, fix #7" }]]);
  expect([body.includes("is not fixed"), inputsOf("land").length]).toEqual([isUnfixed, 2]);
  expect(inputsOf("message")[1].prompt).toMatch(/word for word[^]*answer with this:\nSum$/);
});

test("the reply is true if a colleague pushes again during the round", async () => {
  const news = feedback({ items: [{ id: "a", kind: "check", text: "Wrong" }], needsRebase: true });
  const { inputsOf } = await simulate(FOLLOWED, {
    feedback: [news, MERGED],
    test: [files("first"), files("theirs"), files("more")],
    rebase: [files("theirs"), files("more")],
    land: [{}, { result: { landed: false, reason: "conflict" } }, {}],
  });
  expect(inputsOf("comment")[0].args.body).toContain("The coder changed nothing");
});

test("no agent runs whenever the pull request waits, and the coder is reminded of its task", async () => {
  const news = feedback({ items: [{ id: "a", kind: "comment", text: "Wrong" }] });
  const { steps, inputsOf } = await simulate(FOLLOWED, { feedback: [news, MERGED] });
  const order = steps.map(({ entry }) => entry.name).filter((name) => ["code", "standby", "feedback"].includes(name));
  expect(order.join(" ")).toBe("code standby standby feedback code standby standby feedback");
  expect(new Set(inputsOf("standby").map(({ args }) => args.agent.name)).size).toBe(2);
  expect(inputsOf("code")[1].prompt).toMatch(/Wrong[^]*Fix it$/);
});

test("a pull request is followed even if its agents cannot be stopped", async () => {
  const { result, logs } = await simulate(FOLLOWED, { standby: { error: "unknown command" }, feedback: MERGED });
  expect([result.output.landed, JSON.stringify(logs)]).toEqual([true, expect.stringContaining("may keep running")]);
});

test("a notice is logged once, and costs no round", async () => {
  const notices = [{ id: "n", text: "The check unit waits for approval" }];
  const { inputsOf, logs } = await simulate(FOLLOWED, { feedback: [feedback({ notices }), MERGED] });
  expect(JSON.stringify(logs).match(/waits for approval/g)).toHaveLength(1);
  expect([inputsOf("code").length, inputsOf("feedback")[1].args.seen]).toEqual([1, ["n"]]);
});

test.each([
  ["merged", "passed"],
  ["merged-with-others", null],
  ["not-merged", null],
])("if the last push was %s, the tests of the merge are %s", async (lastPush, tests) => {
  const { result } = await simulate(FOLLOWED, { feedback: feedback({ ...MERGED.result, lastPush }) });
  expect(result.output).toMatchObject({ landed: true, tests });
});

test("a follow-up takes over the pull request, and asks whether to update it", async () => {
  const change = { worktree: "work", run: "earlier", base: "a".repeat(40), commit: "b".repeat(40) };
  const { inputsOf } = await simulate(
    { pr: true, earlier: { task: "First", change } },
    { test: { result: { pullRequest: "URL" } } },
  );
  expect(inputsOf("rebase")).toMatchObject([{ takeOverPullRequest: true }]);
  expect(JSON.stringify(inputsOf("accept"))).toContain("Update the pull request URL");
});
