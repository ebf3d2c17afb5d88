/** `cotal do --plan` on a real space. unit/plan.slow.test.ts has the scheduling rules. */
import { writeFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { agentsOf } from "../../../exports/source/agents.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { programFile } from "../../support/programs/programs.ts";
import { git, writeFiles } from "../../support/changes/repository.ts";
import { startTerminal } from "../../support/programs/terminal.ts";
import { scriptedTask, startPlanProject } from "../support/plans.ts";
import { editedDo } from "../support/released-workflows.ts";

let project: Awaited<ReturnType<typeof startPlanProject>>;
beforeAll(async () => {
  project = await startPlanProject();
  return project.stop;
});

test("on a terminal, an edited plan lands each approved change on the branch that it started from", async () => {
  const { cwd, home, subjects } = project;
  const before = git(cwd, "rev-parse", "main");
  const tasks = [scriptedTask("two", [], 'test -f one.txt && echo "$PROMPT" > two.txt'), scriptedTask("one")];
  // The first edit is invalid.
  writeFiles(home, {
    edit: `#!/bin/sh\nsed -i -e 's/after: typo/after: one/' -e 's/^  id: two$/  id:two\\n  after: typo/' "$1"\n`,
  });
  const env = { ...project.env, EDITOR: join(home, "edit") };
  const terminal = startTerminal([process.execPath, programFile("cli/main"), ...project.argsFor(tasks)], { cwd, env });
  onTestFinished(terminal.kill);
  await terminal.answer("e");
  expect(await terminal.next("give up: ")).toContain("task two depends on typo, which is not in the plan");
  git(cwd, "switch", "--create", "elsewhere");
  onTestFinished(() => void git(cwd, "switch", "main"));
  terminal.type("e");
  expect(await terminal.answer("y")).toContain("two: Write two (after one)");
  expect(await terminal.next("[l] later: ")).toMatch(/two +waiting +Write two +after one[^]*Task one: [^]*\+one/);
  expect(subjects(`${before}..main`)).toEqual([]);
  terminal.type("y");
  await terminal.answer("y");
  expect(await terminal.exitCode()).toBe(0);
  expect(terminal.screen()).toContain("2 of 2 tasks landed.");
  expect([subjects(`${before}..main`), subjects(`${before}..elsewhere`)]).toEqual([["one", "two"], []]);
  expect(git(cwd, "show", "main:two.txt")).toContain("Write one\nDone.");
  await expect.poll(() => git(cwd, "branch", "--list", "cotal*")).toBe("");
});

test("an integration branch lands only once approved, and a coder that changes nothing blocks its dependents", async () => {
  const { cwd, space, approvals, subjects } = project;
  const before = git(cwd, "rev-parse", "main");
  const tasks = [scriptedTask("idle", [], ":"), scriptedTask("blocked", ["idle"]), scriptedTask("free")];
  const { runId, plan, question, when } = await project.start(tasks, "--approve", "end", "--budget", "1h");
  await expect(plan.edit({ drop: ["idle"] })).rejects.toThrow("task blocked depends on idle");
  await approvals.approve(await question("Start this plan?"));
  const first = await question("idle: Write idle (failed: the coder changed nothing.)");
  const board = await plan.read();
  expect(board.summary).toMatch(/has 1 of 3 tasks. It has not landed on your branch/);
  expect((await runsOf(project.session).get(board.tasks[0].runs[0])).budget).toBeDefined();
  await expect(plan.edit({ drop: ["free"] })).rejects.toThrow("task free has already landed");

  await plan.edit({ add: [scriptedTask("late", ["free"], "cp free.txt late.txt")] });
  await expect(approvals.approve(first)).rejects.toThrow(/cancel/);
  await when("the added task has landed", (now) => now.tasks[3]?.state === "landed");
  await space.json("run", "plan", runId, "--drop", "idle");
  const last = await question("idle: Write idle (dropped)");
  expect(subjects(`${before}..main`)).toEqual([]);
  await approvals.approve(last);
  const { code, out } = await project.cotal("run", "show", runId, "--follow");
  expect(out).toMatch(/2 of 4 tasks landed[^]*Not landed:\n +idle: .*dropped\n +blocked: .*blocked by idle/);
  expect(code).toBe(1);
  expect(subjects(`${before}..main`)).toEqual(["free", "late"]);
  expect(readFileSync(join(cwd, "late.txt"), "utf8")).toBe("free\n");
});

test("a failed task can be accepted, its file is not repeated silently, and --continue does not skip the plan", async () => {
  const { cwd, space, approvals, subjects } = project;
  const before = git(cwd, "rev-parse", "main");
  const tasks = [scriptedTask("verify", [], ":"), scriptedTask("next", ["verify"])];
  const { runId, plan, question, when } = await project.start(tasks, "--approve", "end");
  await approvals.approve(await question("Start this plan?"));
  await question(`cotal run plan ${runId} --accept ID`);
  await expect(plan.edit({ accept: ["next"] })).rejects.toThrow("task next has not failed");
  await space.json("run", "plan", runId, "--accept", "verify");
  await approvals.approve(await question("Land the plan's commits?"));
  const { run, summary } = await when("it ends", (now) => now.run.endedAt !== undefined);
  expect(run.state).toBe("completed");
  expect(summary).toContain("You accepted 1 task without a change. 1 of 2 tasks landed");
  expect(subjects(`${before}..main`)).toEqual(["next"]);

  expect((await project.cotal("do", "--continue", "More")).err).toContain(`your latest work is the plan ${runId}`);
  const again = await project.start(tasks);
  await again.question(`Already landed in run ${runId}: next.`);
  await runsOf(project.session).cancel(again.runId);
});

test("a cycle and an edited do.js of 0.3.0 are refused, even with --detach", async () => {
  await expect(project.start([scriptedTask("a", ["b"]), scriptedTask("b", ["a"])])).rejects.toThrow(
    "cycle: a after b after a",
  );
  writeFileSync(join(project.cwd, "do.js"), editedDo("0.3.0"));
  onTestFinished(() => rmSync(join(project.cwd, "do.js")));
  await expect(project.start([scriptedTask("a")])).rejects.toThrow("do.js cannot run the tasks of a plan");
});

test("land refuses a branch other than its target option", async () => {
  const agents = agentsOf(project.session);
  const source = 'await cotal.land(await cotal.diff("w", { name: "d" }), { name: "l", target: cotal.input });';
  const runs = runsOf(project.session);
  const landOn = async (input: string) => runs.result((await runs.start({ source, input })).runId);
  expect((await landOn("other")).error?.message).toContain("would land on main, and not on other");
  expect((await landOn("main")).state).toBe("completed");
  await expect(agents.diff({ worktree: "w", from: { worktree: "missing", use: "branch" } })).rejects.toThrow(
    /worktree/,
  );
});

test("concurrent signals each get one index, only from those who control the run, and prevent a fork", async () => {
  const { space, session } = project;
  const runs = runsOf(session);
  const source = `const all = [];
    for (const index of range(9)) all.push(await cotal.receive("in", index, { name: "in" }));
    await sleep(1, { name: "last" });
    cotal.output(all);`;
  const { runId } = await runs.start({ source });
  await space.json("actor", "grant", "other", "--capability", "run");
  const other = await space.sessions.own({ credentials: signedIn({ actor: "other", state: space.state }) });
  await expect(runsOf(other).signal(runId, "in", "no")).rejects.toMatchObject({ code: "not-found" });
  const indexes = await Promise.all(Array.from({ length: 9 }, (_, value) => runs.signal(runId, "in", value)));
  const expected = indexes.map((_, index) => ({ value: indexes.indexOf(index), from: session.me.id }));
  expect((await runs.result(runId)).output).toEqual(expected);
  await expect(runs.signal(runId, "in", 0)).rejects.toThrow("already ended");
  await expect(runs.fork(runId, { step: "last" })).rejects.toThrow("would not have the signals");
});
