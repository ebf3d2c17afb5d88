/** A project in which one version of Cotal after another runs the same tasks and scripts. */
import { expect } from "vitest";
import { type Files, createRepository } from "../support/changes/repository.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { CHECKOUT, type Cli, POLL, cliAt, installRelease, scratchDirectory, start } from "./release.ts";

export const DAEMONS = withDaemons("manager", "workflow");
export const SCRIPTED = ["--coder", "scripted", "--reviewer", "scripted", "--check", "true"];
export const LANDED = { state: "completed", output: { landed: true } };

/** Starts a release. `upgrade` replaces it with this checkout, and returns that one's CLI. */
export async function startProject(commit: string, files: Files = {}, settings = {}) {
  const home = scratchDirectory();
  const release = await installRelease(commit);
  const released = cliAt(release, home, undefined, settings);
  createRepository(released.project, { "README.md": "A project\n", ...files });
  await released.up(DAEMONS);
  const upgrade = async () => {
    await released.json("down");
    const upgraded = cliAt(CHECKOUT, home, undefined, settings);
    await upgraded.up(DAEMONS);
    return upgraded;
  };
  return { release, released, upgrade };
}

export const startTask = (cli: Cli, task: string) => start(cli, "do", task, ...SCRIPTED);

/** Repeats `cotal run answer` until it succeeds, as a script does, and returns the name of the answered checkpoint. */
export async function answerWhenAsked(cli: Cli, runId: string, ...args: string[]) {
  let output = "";
  const answer = async () => {
    const { exitCode, stdout } = await cli.run("run", "answer", runId, ...args, "--json");
    output = stdout;
    return exitCode;
  };
  await expect.poll(answer, POLL).toBe(0);
  return /checkpoint:([\w-]+)#\d+"/.exec(output)?.[1];
}
