/**
 * `do`: a whole task of `cotal do` from the built package, with agents, tests and a person that answer at once, against
 * a script with the same Git commands. `BENCH_COMMIT` measures that commit instead of this checkout.
 */
import { execa } from "execa";
import { type Report, benchLine } from "../support/line.ts";
import { buildPackage } from "../support/packages.ts";
import { inTurn, timed } from "../support/rounds.ts";
import { SMALL_TASK, startTaskSpace } from "./task-space.ts";

const ROUNDS = 3;
const { edit: EDIT, check: CHECK } = SMALL_TASK;
const SCRIPT = `
  git worktree add -q -b bare ../bare
  cd ../bare
  ${CHECK}
  ${EDIT}
  git add --all
  git commit -qm Edit
  ${CHECK}
  git diff main HEAD
  cd -
  git merge -q --ff-only bare
  git worktree remove ../bare
  git branch -qD bare`;

export async function doTask(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const program = await buildPackage(cleanup, process.env["BENCH_COMMIT"], ["--js-only"]);
  const { cwd, cotal, runTask } = await startTaskSpace(cleanup, program);
  for (const [metric, run] of [
    ["running space", runTask],
    ["stopped space", () => cotal("down").then(() => runTask())],
  ] as const) {
    const { ours, bare } = await inTurn(ROUNDS, run, () => timed(() => execa("sh", ["-ec", SCRIPT], { cwd })));
    const about = { metric, unit: "ms", note: "bare: the same Git commands in sh" };
    report(benchLine("do", about, ours, bare), about);
  }
}
