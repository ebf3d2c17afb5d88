/** A command named `teardown` keeps the meaning that it had in the release for which it was written. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { tryReadFile } from "../../shared/core/files.ts";
import { matching } from "../support/programs/cli.ts";
import { startTerminal } from "../support/programs/terminal.ts";
import {
  CHECKOUT,
  type Cli,
  FIFTH_RELEASE,
  FOURTH_RELEASE,
  POLL,
  SIXTH_RELEASE,
  approvalFrom,
  cliAt,
  follow,
  hasRelease,
  last,
  scratchDirectory,
} from "./release.ts";
import { DAEMONS, LANDED, SCRIPTED, answerWhenAsked, startProject, startTask } from "./task-project.ts";

/** The command uses none of a worktree's variables, so only the project's history can tell what it is for. */
async function projectWithTeardown(commit: string) {
  const log = join(scratchDirectory(), "calls");
  const project = await startProject(commit, {
    "cotal.yaml": `commands:\n  teardown:\n    command: [sh, -c, "echo call >> ${log}"]\n`,
    "destroy.js": 'cotal.output((await cotal.exec("teardown", { name: "destroy" })).ok);',
  });
  return { ...project, calls: () => (tryReadFile(log) ?? "").split("\n").length - 1 };
}

/** Also waits until the worktree is gone, which comes after any teardown. */
async function land(cli: Cli, runId: string) {
  await answerWhenAsked(cli, runId, "accept");
  expect(await follow(cli, runId)).toMatchObject(LANDED);
  const worktrees = async () => (await cli.json("run", "worktree", "list")).filter(({ run }) => run === runId);
  await expect.poll(worktrees, POLL).toEqual([]);
}

/** Starts a task on a terminal, and returns the run's id. With a `key`, expects the question about the teardown. */
async function startOnTerminal(cli: Cli, task: string, key?: string) {
  const env = { ...process.env, HOME: cli.home, XDG_STATE_HOME: "", XDG_DATA_HOME: "" };
  const command = [process.execPath, CHECKOUT.program, "do", task, ...SCRIPTED, "--detach"];
  const terminal = startTerminal(command, { cwd: cli.project, env });
  onTestFinished(terminal.kill);
  if (key !== undefined) {
    await terminal.next("Run teardown after every task? [y] yes  [n] no: ");
    terminal.type(key);
  }
  expect(await terminal.exitCode()).toBe(0);
  return /cotal run show (\S+)/.exec(terminal.screen())[1];
}

describe.runIf(hasRelease)("the command teardown", { timeout: 400_000 }, () => {
  test("of 0.4.0 runs only when a workflow calls it, until the user says otherwise", async () => {
    const { released, upgrade, calls } = await projectWithTeardown(FOURTH_RELEASE);
    await land(released, await startTask(released, "Before"));
    const unfinished = await startTask(released, "Unfinished");
    await approvalFrom(released, `run ${unfinished}`);
    expect(await last(released, "run", "start", "destroy.js")).toMatchObject({ output: true });
    expect(calls()).toBe(1);

    const cli = await upgrade();
    await land(cli, unfinished);
    const started = await cli.run("do", "After", ...SCRIPTED, "--detach");
    expect(started.stderr).toContain("the command teardown does not run after tasks");
    await land(cli, /Started run (\S+)\./.exec(started.stdout)[1]);
    expect(calls()).toBe(1);
    expect(await cli.run("doctor")).toMatchObject({ exitCode: 0, stderr: matching(/teardown does not run/) });
    expect(await last(cli, "run", "start", "destroy.js")).toMatchObject({ output: true });
    expect(calls()).toBe(2);

    await land(cli, await startOnTerminal(cli, "Asked", "n"));
    await land(cli, await startOnTerminal(cli, "Not asked again"));
    expect(calls()).toBe(2);
    appendFileSync(join(cli.project, "cotal.yaml"), "    automatic: true\n");
    await land(cli, await startTask(cli, "Marked"));
    expect(calls()).toBe(3);
  });

  test.each([
    { name: "0.5.0", commit: FIFTH_RELEASE, ran: 1 },
    { name: "0.6.0", commit: SIXTH_RELEASE, ran: 0 },
  ])("of $name is skipped by a new manager, which names the setting that runs it", async ({ commit, ran }) => {
    const { released, calls } = await projectWithTeardown(commit);
    await land(released, await startTask(released, "Before"));
    expect(calls()).toBe(ran);
    await released.json("down");

    const cli = cliAt(CHECKOUT, scratchDirectory(), released.project);
    await cli.up(DAEMONS);
    const started = await cli.run("do", "After", ...SCRIPTED, "--detach");
    expect(started.stderr).toContain("automatic: true");
    await land(cli, /Started run (\S+)\./.exec(started.stdout)[1]);
    expect(calls()).toBe(ran);
    appendFileSync(join(cli.project, "cotal.yaml"), "    automatic: true\n");
    await land(cli, await startTask(cli, "Marked"));
    expect(calls()).toBe(ran + 1);
  });

  test.each(["finished", "unfinished"])("of 0.5.0 still runs by itself, if its first task is %s", async (state) => {
    const { released, upgrade, calls } = await projectWithTeardown(FIFTH_RELEASE);
    const first = await startTask(released, "Before");
    await approvalFrom(released, `run ${first}`);
    if (state === "finished") await land(released, first);

    const cli = await upgrade();
    if (state === "unfinished") await land(cli, first);
    expect(calls()).toBe(1);
    await land(cli, await startOnTerminal(cli, "After"));
    expect(calls()).toBe(2);
  });
});
