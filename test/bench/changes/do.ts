/**
 * `do`: a whole task of `cotal do`, with agents, tests and a person that answer at once, against a script with the same
 * Git commands.
 */
import { INSTALLED_CLI } from "../support/installation.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";
import { startTaskSpace, timeWithGit } from "./task-space.ts";

const ROUNDS = 5;

export async function doTask(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { cwd, cotal, runTask } = await startTaskSpace(cleanup, INSTALLED_CLI);
  for (const [metric, run] of [
    ["running space", runTask],
    ["stopped space", () => cotal("down").then(() => runTask())],
  ] as const) {
    const { ours, bare } = await inTurn(ROUNDS, run, () => timeWithGit(cwd));
    const about = { metric, unit: "ms", note: "bare: the same Git commands in sh" };
    report(benchLine("do", about, ours, bare), about);
  }
}
