/**
 * Whole tasks of `cotal do` in a large repository, after many others, and with a large diff. `BENCH_ROUNDS` changes the
 * number of rounds, and `BENCH_BASELINE` the release that `do-small` compares with.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { git } from "../../support/changes/repository.ts";
import { INSTALLED_CLI } from "../support/installation.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { buildPackage } from "../support/packages.ts";
import { peakMiB } from "../support/resident.ts";
import { inTurn, printRound, timed } from "../support/rounds.ts";
import { addEarlierTasks, importCommits } from "./history.ts";
import { SMALL_TASK, type Task, type TaskSpace, startTaskSpace, timeWithGit } from "./task-space.ts";

const ROUNDS = Number(process.env["BENCH_ROUNDS"] ?? 3);
const RELEASE = process.env["BENCH_BASELINE"] ?? "1fd6b643";
const FILES = 100_000;
const EARLIER_TASKS = 1000;
const REMOVAL_MS = 120_000;

const build = (cleanup: AsyncDisposableStack, commit?: string): Promise<string> =>
  buildPackage(cleanup, commit, ["--js-only"]);

/** The manager removes a task's worktree after the command has ended, and its branch last. */
async function untilRemoved({ cwd }: TaskSpace): Promise<void> {
  const deadline = performance.now() + REMOVAL_MS;
  while (git(cwd, "for-each-ref", "refs/heads/cotal-run") !== "") {
    if (performance.now() > deadline) throw new Error("the task's worktree was not removed");
    await sleep(100);
  }
}

/** The removal, and what the kernel has yet to write, would otherwise slow down the other side's task. */
async function runAndSettle(space: TaskSpace, task?: Task): Promise<{ command: number; withRemoval: number }> {
  await execa("sync");
  const command = await space.runTask(task);
  return { command, withRemoval: command + (await timed(() => untilRemoved(space))) };
}

const timeCommand = (space: TaskSpace) => async (): Promise<number> => (await runAndSettle(space)).command;

/** `do-small`: a small task in a running space. */
export async function smallTask(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const programs = await Promise.all([build(cleanup), build(cleanup, RELEASE)]);
  const [current, release] = [await startTaskSpace(cleanup, programs[0]), await startTaskSpace(cleanup, programs[1])];
  const { ours, bare } = await inTurn(ROUNDS, timeCommand(current), timeCommand(release));
  const about = { metric: "a small task", unit: "ms", aim: "at most 0.8×", note: `bare: ${RELEASE}` };
  report(benchLine("do-small", about, ours, bare), about);
}

/** 100 packages of 20 directories, each with 50 files of about 500 bytes. */
function manyFiles(): Record<string, string> {
  const files = Array.from({ length: FILES }, (_, n) => [
    `packages/p${n % 100}/m${Math.floor(n / 100) % 20}/f${n}.js`,
    `export const value = ${n};\n`.repeat(20),
  ]);
  return Object.fromEntries(files);
}

/** `do-large`: tasks in a repository of 100,000 files, against Git alone. Only the first has no files to reuse. */
export async function largeRepository(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startTaskSpace(cleanup, INSTALLED_CLI);
  const { cwd } = space;
  const notes = "packages/p7/m3/notes.txt";
  await importCommits(cwd, [{ ...manyFiles(), [notes]: "one\n" }], "packed");
  await execa("git", ["reset", "--quiet", "--hard"], { cwd });

  const task = { edit: `echo more >> ${notes}`, check: `grep -q one ${notes}` };
  const untilLanded: number[] = [];
  const withCotal = async (): Promise<number> => {
    const { command, withRemoval } = await runAndSettle(space, task);
    untilLanded.push(command);
    return withRemoval;
  };
  const { ours, bare } = await inTurn(ROUNDS, withCotal, () => execa("sync").then(() => timeWithGit(cwd, task)));
  const line = (about: Metric, values: readonly number[], baseline?: readonly number[]): void =>
    report(benchLine("do-large", about, values, baseline), about);
  line({ metric: "first, until landed", unit: "ms" }, untilLanded.slice(0, 1));
  line({ metric: "later, until landed", unit: "ms" }, untilLanded.slice(1));
  line({ metric: "later, with removal", unit: "ms", note: "bare: the same Git commands in sh" }, ours, bare);
}

/** `do-history`: a small task after 1,000 others, against one in a new space. `history.ts` says what they leave. */
export async function manyTasks(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const program = await build(cleanup);
  const used = await startTaskSpace(cleanup, program);
  await runAndSettle(used);
  await addEarlierTasks(used, EARLIER_TASKS);
  const fresh = await startTaskSpace(cleanup, program);
  const { ours, bare } = await inTurn(ROUNDS, timeCommand(used), timeCommand(fresh));
  const about = { metric: "after 1,000 tasks", unit: "ms", aim: "at most 1.1×", note: "bare: in a new space" };
  report(benchLine("do-history", about, ours, bare), about);
}

/** A million lines of 52 bytes. */
const LARGE_EDIT = "seq -f '%09g,lorem ipsum dolor sit amet consectetur ad' 0 999999 >> notes.txt";

/** `do-diff`: the manager's peak memory in a task with a 52 MB diff. Each round has a new space. */
export async function largeDiff(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const program = await build(cleanup);
  const peaks: number[] = [];
  for (let round = 1; round <= ROUNDS; round += 1) {
    await using roundCleanup = new AsyncDisposableStack();
    const space = await startTaskSpace(roundCleanup, program);
    const ms = await space.runTask({ ...SMALL_TASK, edit: LARGE_EDIT });
    if (Number(git(space.cwd, "cat-file", "-s", "HEAD:notes.txt")) < 52e6) throw new Error("the diff is too small");
    const manager = readStackRecord(space.state)?.children.find(({ name }) => name === "manager");
    if (manager === undefined) throw new Error("the space has no manager");
    peaks.push(peakMiB(manager.process.pid));
    printRound(round, ROUNDS, { ms, peakMiB: peaks.at(-1) });
  }
  const about = { metric: "the manager's peak", unit: "MiB", aim: "at most 400" };
  report(benchLine("do-diff", about, peaks), about);
}
