/** `cotal do` asks once how to set up and test a project, in a real pseudo-terminal. The tests build on each other. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { cli } from "../../support/programs/cli.ts";
import { programFile } from "../../support/programs/programs.ts";
import { startTerminal } from "../../support/programs/terminal.ts";
import { localSpaceAt } from "../../support/spaces/local-space.ts";

const home = mkdtempSync(join(tmpdir(), "cotal-question-"));
const [cwd, state] = [join(home, "project"), join(home, "state")];
const space = localSpaceAt(state, await freePort());
const env = {
  ...timingsEnv(process.env),
  PATH: process.env.PATH,
  HOME: home,
  COTAL_STATE: state,
  COTAL_WITHOUT: "serving",
};

const SETUP = "echo 3 > expected.txt";
const CHECK = "sh tests/sum.test.sh";
const plan = { commands: { setup: SETUP, check: CHECK }, turns: ["echo '# More' >> sum.sh"] };
const agent = [
  process.execPath,
  join(import.meta.dirname, "../../support/agents/coding-agent.mjs"),
  JSON.stringify(plan),
];
const TASK = ["do", "Comment the sum", "--coder", "planned", "--reviewer", "planned"];

function startTask(flags: string[] = [], directory = cwd) {
  const command = [process.execPath, programFile("cli/main"), ...TASK, ...flags];
  const terminal = startTerminal(command, { cwd: directory, env });
  onTestFinished(terminal.kill);
  const press = async (question: string, key: string) => {
    const shown = await terminal.next(question);
    terminal.type(key);
    return shown;
  };
  return { ...terminal, press };
}

beforeAll(async () => {
  createRepository(cwd, {
    ".cotal/agents/planned.md": `---\n${JSON.stringify({ command: agent })}\n---\n`,
    // The real test needs a file that only the setup creates.
    Makefile: "test:\n\t@echo demo\n",
    "sum.sh": "echo $(($1 + $2))\n",
    "tests/sum.test.sh": 'test "$(sh sum.sh 1 2)" = "$(cat expected.txt)"\n',
  });
  const { code, err } = await cli(["up", "--detach", "--port", String(space.port)], { cwd, env });
  if (code !== 0) throw new Error(`up failed: ${err}`);
});

afterAll(async () => {
  await space.stop();
  rmSync(home, { recursive: true, force: true, maxRetries: 3 });
});

test("a check that reads no tests is asked about before any coder starts, and an agent's answer is verified", async () => {
  const terminal = startTask();
  expect(await terminal.press("Test with: ", "t")).toMatch(/NOT CONFIRMED[^]*\[1\] make test {2}\(from Makefile\)/i);
  await terminal.press("Test command: ", `${CHECK}\r`);
  expect(await terminal.press("Test with: ", "a")).toMatch(/FAILED[^]*expected\.txt/);
  expect(terminal.screen()).not.toContain("Started run");
  expect(await terminal.press("[n] no: ", "y")).toContain(`setup  ${SETUP}`);
  await terminal.press("[Enter] no: ", "\r");
  expect(await terminal.answer("y")).toContain(`Tests: passed (${CHECK})`);
  expect(await terminal.exitCode()).toBe(0);
  expect(git(cwd, "status", "--porcelain")).toBe("");
  // The worktrees of the trials and of the agent are removed, like the task's own.
  await expect.poll(() => git(cwd, "branch", "--list", "cotal*")).toBe("");
});

test("the answer is remembered, also without a terminal, and a package has its own", async () => {
  commitFiles(cwd, { "web/package.json": JSON.stringify({ scripts: { test: "exit 1" } }) });
  const started = async (directory: string) => {
    const { out } = await cli([...TASK, "--detach"], { cwd: directory, env });
    await cli(["run", "cancel", /Started run (\S+)\./.exec(out)[1]], { cwd, env });
    return out;
  };
  expect(await started(cwd)).toMatch(/setup +echo 3 > expected.txt\n +tests +sh tests\/sum.test.sh/);
  expect(await started(join(cwd, "web"))).toMatch(/tests +cd web && npm test/);
});

test("--reconfigure asks again, the answer can go to cotal.yaml, and quick checks run before the tests", async () => {
  commitFiles(cwd, { "cotal.yaml": "# Ours\ncommands:\n  syntax: { command: [sh, -n, sum.sh], quick: true }\n" });
  const terminal = startTask(["--reconfigure"]);
  await terminal.press("Test with: ", "t");
  await terminal.press("Test command: ", `${CHECK}\r`);
  await terminal.press("[Enter] no: ", "w");
  expect(await terminal.answer("y")).toMatch(
    /The coder finished[^]*Quick check \(sh -n sum.sh\)[^]*reviewer approved[^]*Tests: passed [^]*Tests: passed \(.*sum.test.sh/,
  );
  expect(await terminal.exitCode()).toBe(0);
  expect(readFileSync(join(cwd, "cotal.yaml"), "utf8")).toMatch(
    /^# Ours\n[^]*setup:[^]*echo 3[^]*test:[^]*sum.test.sh/,
  );
  const again = await cli([...TASK, "--reconfigure"], { cwd, env });
  expect(again).toMatchObject({ code: 2, err: expect.stringContaining("cotal.yaml has the command test") });
});

test("several suites can be picked, and an ignored file that one of them needs can be copied", async () => {
  commitFiles(cwd, {
    "cotal.yaml": "",
    ".gitignore": ".env\nprivate.txt\n",
    Makefile: `test:\n\t${SETUP} && ${CHECK}\n`,
    "web/package.json": JSON.stringify({ scripts: { test: "test -f ../.env" } }),
  });
  writeFiles(cwd, { ".env": "", "private.txt": "" });
  const terminal = startTask(["--reconfigure"]);
  expect(await terminal.press("Test with: ", "m")).toContain("[2] cd web && npm test  (from web/package.json)");
  await terminal.press("or all: ", "1 7\r");
  expect(await terminal.press("or all: ", "1, 2\r")).toContain("Use numbers from 1 to 2");
  expect(await terminal.press("Test with: ", "c")).toMatch(/FAILED[^]*the worktree lacks: \.env, private\.txt\./);
  await terminal.press("or all: ", "1\r");
  await terminal.press("[Enter] no: ", "w");
  expect(await terminal.answer("y")).toMatch(/Suite: passed \(make test\)\n +Suite: passed \(cd web && npm test\)/);
  expect(await terminal.exitCode()).toBe(0);
  expect(readFileSync(join(cwd, ".worktreeinclude"), "utf8")).toBe("/.env\n");
  expect(readFileSync(join(cwd, "cotal.yaml"), "utf8")).toMatch(/suites:\n +- make test\n +- cd web && npm test\n/);
});
