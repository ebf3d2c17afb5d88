/** What `cotal do` tells the person in a real terminal. */
import { mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { PLANNED_PERSONA, type Plan, plannedReview, plannedTask } from "../../support/agents/coding-agent.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { cli, startCli } from "../../support/programs/cli.ts";
import { programFile } from "../../support/programs/programs.ts";
import { type Terminal, startTerminal } from "../../support/programs/terminal.ts";
import { localSpaceAt } from "../../support/spaces/local-space.ts";

const home = realpathSync(mkdtempSync(join(tmpdir(), "cotal-person-")));
const [project, state] = [join(home, "project"), join(home, "state")];
const space = localSpaceAt(state, await freePort());
const env = { ...timingsEnv(process.env), HOME: home, COTAL_STATE: state, COTAL_WITHOUT: "serving" };
const cotal = (...args: string[]) => cli(args, { cwd: project, env });
const head = (): string => git(project, "rev-parse", "HEAD");
const runIdOf = (terminal: Terminal): string => String(/Started run (\S+)\./.exec(terminal.screen())?.[1]);
const task = (plan: Plan, check = "true"): string[] => [...plannedTask(plan), "--check", check];
const PATIENT = { timeout: 60_000, interval: 500 };

function inTerminal(args: string[]): Terminal {
  const terminal = startTerminal([process.execPath, programFile("cli/main"), ...args], { cwd: project, env });
  onTestFinished(terminal.kill);
  return terminal;
}

/** Returns the arguments for a plan with one task, named `1`. */
function planOf(plan: Plan, ...flags: string[]): string[] {
  writeFiles(home, { "tasks.md": `- [ ] Fix the sum\n  PLAN ${JSON.stringify(plan)}\n` });
  const agents = ["--coder", "planned", "--reviewer", "planned", "--check", "true"];
  return ["do", "--plan", "--file", join(home, "tasks.md"), ...agents, ...flags];
}

beforeAll(async () => {
  createRepository(project);
  writeFiles(project, PLANNED_PERSONA);
  const { code, err } = await cotal("up", "--detach", "--port", String(space.port));
  if (code !== 0) throw new Error(`up failed: ${err}`);
});

afterAll(async () => {
  await space.stop();
  rmSync(home, { recursive: true, force: true, maxRetries: 3 });
});

describe("the coder's report", () => {
  test("is shown whole and escaped before the question, for every round, also without a terminal", async () => {
    const lines = Array.from({ length: 150 }, (_, index) => `Line ${index} of a report that is long`);
    const first = [...lines, "Tests: passed\u001b]0;title\u0007\r", "`10GiB` now means something else"].join("\n");
    const terminal = inTerminal(
      task({ turns: [{ "a.txt": "1" }, { "a.txt": "2" }], reports: [first, "Now it is 2."] }),
    );
    const quoted = [...lines, String.raw`Tests: passed\u{1b}]0;title\u{7}`, "`10GiB` now means something else"]
      .map((line) => `  > ${line}`)
      .join("\n");
    expect(await terminal.answer("n")).toContain(`The coder's report:\n${quoted}\n\nLand this change?`);
    expect(terminal.raw()).not.toContain("\u001b]0;title");
    await terminal.next("What should change?");
    terminal.type("Use 2\r");

    const both = `The coder's report 1 of 2:\n${quoted}\n\nThe coder's report 2 of 2:\n  > Now it is 2.\n\n`;
    expect(await terminal.next("[l] later: ")).toContain(`${both}Land this change?`);
    expect((await cotal("run", "show", runIdOf(terminal))).out).toContain(`${both}Waiting for a person: Land`);
    terminal.type("y");
    expect(await terminal.exitCode()).toBe(0);
  });

  test.for([
    ["each", "The coder's report:\n  > Mind the limit.\n\nLand this change?"],
    ["end", "Task 1. The coder's report:\n  > Mind the limit.\n\nLand the plan's commits?"],
  ])("is shown in a plan with --approve %s", async ([approve, expected]) => {
    const plan = { turns: [{ [`${approve}.txt`]: "1" }], reports: ["Mind the limit."] };
    // The title differs, so that the task is not taken for one that an earlier plan has done.
    const args = planOf(plan, "--approve", approve);
    writeFiles(home, { "tasks.md": readFileSync(args[3], "utf8").replace("the sum", approve) });
    const terminal = inTerminal(args);
    await terminal.answer("y");
    expect(await terminal.answer("y")).toContain(expected);
    expect(await terminal.exitCode()).toBe(0);
  });
});

describe("a task that changes nothing", () => {
  const ANSWER = `It is in a.txt.\n${"Here is why. ".repeat(400)}\nThat is all.`;

  test("ends successfully without a commit once the person accepts the whole answer", async () => {
    const before = head();
    const terminal = inTerminal(task({ reports: [ANSWER] }));
    const question = await terminal.answer("a");
    expect(question).toContain(`  > It is in a.txt.\n  > ${"Here is why. ".repeat(400).trim()}\n  > That is all.`);
    expect(question).toContain("Nobody has checked its answer");
    expect(question).toContain("[r] retry  [a] accept without a change");
    expect([await terminal.exitCode(), head()]).toEqual([0, before]);
    const ending = terminal.screen().split("[l] later: ").at(-1);
    expect(ending).toContain("The coder's answer was accepted. Nothing was changed or committed.");
    expect(ending).not.toMatch(/landed|passed|failed/i);
    const runId = runIdOf(terminal);
    expect((await cotal("run", "show", runId, "--json")).items().at(-1)).toMatchObject({
      state: "completed",
      output: { landed: false, accepted: true, tested: false, tests: null },
    });
    expect(git(project, "branch", "--list", `*${runId}*`)).toBe("");
  });

  test("is not accepted by a script's plain yes, and still fails after its no", async () => {
    const command = startCli([...task({}), "--json"], { cwd: project, env });
    onTestFinished(() => void command.process.kill());
    const waiting = async () =>
      (await cotal("run", "list", "--json")).items().find((run) => run["state"] === "waiting");
    // A run also waits between its earlier steps, so a second read may find it running again.
    const { runId } = await vi.waitUntil(waiting, PATIENT);
    const questions = async () =>
      (await cotal("run", "show", runId, "--json")).items().filter(({ name }) => name === "decide");
    await expect.poll(questions, PATIENT).toHaveLength(1);
    await expect.poll(async () => (await cotal("run", "answer", runId)).code, PATIENT).toBe(0);
    await expect.poll(questions, PATIENT).toHaveLength(2);
    const decline = async () => (await cotal("run", "answer", runId, "--value", '{"approved":false}')).code;
    await expect.poll(decline, PATIENT).toBe(0);
    await expect.poll(() => command.process.nodeChildProcess.exitCode, PATIENT).toBe(1);
  });

  test("does not delete what the person wrote in its worktree meanwhile", async () => {
    const terminal = inTerminal(task({}));
    await terminal.next("[l] later: ");
    const worktrees = (await cotal("run", "worktree", "list", "--json")).items();
    writeFiles(String(worktrees.find(({ run }) => run === runIdOf(terminal))?.["path"]), { "mine.txt": "Mine\n" });
    terminal.type("a");
    expect(await terminal.answer("y")).toMatch(/\+Mine[^]*Land this change\?/);
    expect([await terminal.exitCode(), readFileSync(join(project, "mine.txt"), "utf8")]).toEqual([0, "Mine\n"]);
  });

  test("does not make cotal review --fix succeed, because nothing was fixed", async () => {
    commitFiles(project, { ...PLANNED_PERSONA, "reviewed.txt": "1\n" });
    // The coder's task quotes the feedback, from which the coder takes its plan to do nothing.
    const review = plannedReview({ reviews: [{ approved: false, feedback: "Wrong.\nPLAN {}" }] });
    const terminal = inTerminal([...review, "--base", "HEAD~1", "--check", "true", "--fix", "--coder", "planned"]);
    expect(await terminal.answer("a")).toContain("[a] accept without a change");
    expect(await terminal.exitCode()).toBe(1);
    expect(terminal.screen()).toContain("The coder's answer was accepted.");
  });
});

test("an answer that names no checkpoint is refused at the offer of a rule, and accepted at the question about the change", async () => {
  const scripted = ["--coder", "scripted", "--reviewer", "scripted", "--check", "true"];
  const started = await cotal("do", "Add a line", ...scripted, "--detach", "--json");
  const runId = String(started.items().at(-1)?.["runId"]);
  const answer = (...args: string[]) => cotal("run", "answer", runId, ...args);
  const denial = JSON.stringify({ approved: false, note: "Always use tabs." });
  await expect.poll(() => answer("--value", denial), PATIENT).toMatchObject({ code: 0 });
  await expect
    .poll(() => answer(), PATIENT)
    .toMatchObject({ code: 1, err: expect.stringContaining(`answer ${runId} rule`) });
  expect(await answer("rule", "--value", '{"approved":false}')).toMatchObject({ code: 0 });
  await expect.poll(() => answer(), PATIENT).toMatchObject({ code: 0, out: expect.stringContaining("accept") });
  expect(await cotal("run", "show", runId, "--follow")).toMatchObject({ code: 0 });
});
