/** `cotal do --continue`, and the choices of a task that is stuck. The tests build on each other. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execaSync } from "execa";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { cli } from "../../support/programs/cli.ts";
import { localSpaceAt } from "../../support/spaces/local-space.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { programFile } from "../../support/programs/programs.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { type Terminal, startTerminal } from "../../support/programs/terminal.ts";

const home = mkdtempSync(join(tmpdir(), "cotal-continue-"));
const [bin, cwd, state] = [join(home, "bin"), join(home, "project"), join(home, "state")];
const space = localSpaceAt(state, await freePort());
const EDITOR = 'edit() { echo "Edited by hand" >> "$1"; }; edit';
/** Its PATH has no agent program. */
const env = { ...timingsEnv(process.env), PATH: bin, HOME: home, COTAL_STATE: state, COTAL_WITHOUT: "serving", EDITOR };
const cotal = (...args: string[]) => cli(args, { cwd, env });
const runIdOf = (terminal: Terminal): string => String(/Started run (\S+)\./.exec(terminal.screen())?.[1]);
let first = "";

function inTerminal(...args: string[]): Terminal {
  const terminal = startTerminal([process.execPath, programFile("cli/main"), ...args], { cwd, env });
  onTestFinished(terminal.kill);
  return terminal;
}

beforeAll(async () => {
  mkdirSync(bin);
  for (const name of ["git", "sh", "rm", "mkdir", "grep", "xargs", "sed", "basename", "uname"])
    symlinkSync(execaSync("which", [name]).stdout, join(bin, name));
  createRepository(cwd);
  const { code, err } = await cotal("up", "--detach", "--port", String(space.port));
  if (code !== 0) throw new Error(`up failed: ${err}`);
});

afterAll(async () => {
  await space.stop();
  rmSync(home, { recursive: true, force: true, maxRetries: 3 });
});

test("a stuck task offers its choices, says how to resume, and is listed with its reason", async () => {
  const terminal = inTerminal("do", "Add a greeting", "--check", "echo broken; exit 1");
  expect(await terminal.answer("n")).toMatch(
    /Tests before the change: FAILED[^]*Tests: FAILED[^]*\[r\] retry {2}\[a\] land anyway {2}\[n\] send a note {2}\[s\] stop/,
  );
  await terminal.next("Enter to go back");
  terminal.type("\r");
  await terminal.answer("\u0003");
  first = runIdOf(terminal);
  expect(await terminal.exitCode()).toBe(130);
  expect(terminal.screen()).toContain(`cotal run show ${first} --follow`);

  expect(await cotal("do", "--continue", "More")).toMatchObject({ code: 1, err: expect.stringContaining("not ended") });
  expect(await cotal("run", "answer", first, "--choice", "land")).toMatchObject({ code: 2 });
  expect((await cotal("approvals")).out).toMatch(/cotal approve \w+ --choice 'land anyway'/);
  const resumed = inTerminal("run", "show", first, "--follow");
  await resumed.answer("s");
  expect(await resumed.exitCode()).toBe(1);
  expect((await cotal("run", "list")).out).toMatch(/Add a greeting +failed .*you stopped the task/);
  expect((await cotal("run", "list", "--operator", "--json")).items()).toEqual([
    expect.not.objectContaining({ task: expect.anything() }),
  ]);
});

test("follow-ups keep the first task, the tests, and even work that a cancelled turn left uncommitted", async () => {
  const before = git(cwd, "rev-parse", "HEAD");
  const second = inTerminal("do", "--continue", "run npm test");
  expect(await second.next("[l] later: ")).toContain(`run ${first}, with its work: Add a greeting`);
  const worktrees = (await cotal("run", "worktree", "list", "--json")).items();
  writeFiles(String(worktrees.find(({ run }) => run === runIdOf(second))?.["path"]), { "draft.txt": "Unfinished\n" });
  await cotal("run", "cancel", runIdOf(second));
  await second.next(`cotal do --continue ${runIdOf(second)}`);

  const third = inTerminal("do", "--continue", runIdOf(second), "Add a farewell");
  expect(await third.answer("a")).toContain("with its work: Add a greeting");
  expect(await third.exitCode()).toBe(0);
  expect(third.screen().trimEnd()).toMatch(/Its tests did not pass: FAILED\.$/);
  expect(git(cwd, "diff", "--name-only", before, "HEAD").split("\n")).toEqual(["SCRIPTED.md", "draft.txt"]);
  expect(readFileSync(join(cwd, "SCRIPTED.md"), "utf8")).toMatch(/Add a greeting[^]*Add a farewell/);
  const turn = (await cotal("run", "show", runIdOf(third), "--json")).items().find(({ type }) => type === "turn");
  expect(JSON.stringify(turn?.["input"])).toMatch(/you stopped the task.*run npm test.*cancelled/);
});

test("a question is answered, a rule is offered, and the user's own edits and commits are tested and land", async () => {
  const before = git(cwd, "rev-parse", "HEAD");
  const terminal = inTerminal("do", "choose tabs or spaces", "--check", "! grep -s Broken mine.txt");
  expect(await terminal.answer("t")).toMatch(/The coder asks: Which one\?[^]*\[t\] tabs {2}\[2\] spaces/);
  expect(await terminal.answer("o")).not.toContain("Edited by hand");
  expect(await terminal.answer("n")).toMatch(/\+Edited by hand[^]*Land this change/);
  await terminal.next("What should change?");
  terminal.type("Always use tabs.\r");
  expect(await terminal.answer("y")).toContain("+ Always use tabs.");

  // A yes does not count for a file that was written after the question.
  await terminal.next("[l] later: ");
  const runId = String((await cotal("run", "list", "--json")).items().find((run) => !run["endedAt"])?.["runId"]);
  const worktree = async () =>
    (await cotal("run", "worktree", "list", "--json")).items().find(({ run }) => run === runId);
  const { path, branch } = await worktree();
  writeFiles(String(path), { "mine.txt": "Broken\n" });
  terminal.type("y");
  expect(await terminal.answer("s")).toMatch(/\+Broken[^]*the tests fail/);
  expect([await terminal.exitCode(), git(cwd, "rev-parse", "HEAD")]).toEqual([1, before]);

  await expect.poll(async () => (await worktree())["path"], { timeout: 60_000, interval: 500 }).toBeUndefined();
  git(cwd, "switch", "--quiet", String(branch));
  commitFiles(cwd, { "mine.txt": "Fixed\n" });
  git(cwd, "switch", "--quiet", "main");
  const followUp = inTerminal("do", "--continue", "Finish");
  await followUp.answer("y");
  expect(await followUp.exitCode()).toBe(0);
  expect(readFileSync(join(cwd, "mine.txt"), "utf8")).toBe("Fixed\n");
  expect(readFileSync(join(cwd, "SCRIPTED.md"), "utf8")).toContain("Edited by hand");
});

test("a landed task passes on no change, and a workflow that would ignore the follow-up is refused", async () => {
  writeFiles(cwd, { "do.js": "cotal.output(cotal.input.task);" });
  expect((await cotal("do", "--continue", "More")).err).toContain("cannot continue a task");
  writeFiles(cwd, {
    "do.js": "export const doVersion = 2;\ncotal.output([cotal.input.earlier, cotal.input.coderName]);",
  });
  expect((await cotal("do", "--continue", "More", "--json")).items().at(-1)?.["output"]).toEqual([
    {
      run: expect.any(String),
      task: "choose tabs or spaces",
      conversation: expect.stringMatching(/The change landed\.$/),
    },
    "scripted",
  ]);
});
