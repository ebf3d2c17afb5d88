/** `land`: a workflow that tests, commits and lands a change in a repository of 10,000 files, against a shell script. */
import { execa } from "execa";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn, timed } from "../support/rounds.ts";

const FILES = 10_000;
const ROUNDS = 7;
/** It is nearly free, so that the result shows the overhead. */
const COMMAND = "echo more >> d0/f0.txt";

const WORKFLOW = `
  assert((await cotal.exec("edit", { name: "edit", worktree: "fix" })).ok);
  assert((await cotal.land(await cotal.diff("fix", { name: "change" }), { name: "land" })).landed);`;
const SCRIPT = `
  git worktree add -q -b bare .cotal/worktrees/bare
  cd .cotal/worktrees/bare
  ${COMMAND}
  git add --all
  git commit -qm Edit
  git diff --numstat main HEAD
  cd ../../..
  git merge -q --ff-only bare
  git worktree remove .cotal/worktrees/bare
  git branch -qD bare`;

export async function land(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startManagedSpace({}, undefined, ["workflow"]);
  cleanup.defer(space.stop);
  const { workspace } = space;
  createRepository(workspace, { "cotal.yaml": JSON.stringify({ commands: { edit: ["sh", "-c", COMMAND] } }) });
  git(workspace, "config", "gc.auto", "0");
  for (let n = 0; n < FILES; n += 1) writeFiles(workspace, { [`d${n % 100}/f${n}.txt`]: `line of ${n}\n`.repeat(50) });
  git(workspace, "add", "--all");
  git(workspace, "commit", "--quiet", "-m", "Add the files");
  const runs = runsOf(space.session);
  const runWorkflow = async (): Promise<void> => {
    const { state, error } = await runs.result((await runs.start({ source: WORKFLOW })).runId);
    if (state !== "completed") throw new Error(`the run is ${state}: ${error?.message}`);
  };
  const runScript = (): Promise<unknown> => execa("sh", ["-ec", SCRIPT], { cwd: workspace });
  const { ours, bare } = await inTurn(
    ROUNDS,
    () => timed(runWorkflow),
    () => timed(runScript),
  );
  const metric = {
    metric: "exec, diff and land",
    unit: "ms",
    aim: "at most 2×",
    note: "bare: the same Git commands in sh",
  };
  report(benchLine("land", metric, ours, bare), metric);
}
