/**
 * Runs the tests that the arguments select (test/selection.ts), and prints `N passed, N failed`. With `--list`, it only
 * prints their files.
 *
 * Invariants
 * 1. The counts are always the last line on standard output, and the exit code agrees with them.
 * 2. Each audit finding counts as a failure, and so does a Vitest exit code that its results do not explain.
 * 3. A file that could not run is listed, and its tests count as skipped. A stopped run fails. With
 *    COTAL_TEST_REQUIRE_ALL, so does a file that could not run.
 */
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { countTests } from "./check/titles.ts";
import type { Batch } from "./test/batches.ts";
import { findDocker } from "./test/docker.ts";
import { readDurations, writeDurations } from "./test/durations.ts";
import { currentCommit, describePass, readLastPasses, savePasses } from "./test/passes.ts";
import { type Progress, resumeProgress, saveProgress, startProgress } from "./test/progress.ts";
import { select } from "./test/selection.ts";
import { MEMORY_DISK_PROJECTS, allTestFiles, needsDocker, projectOf } from "./test/suites.ts";
import { EMPTY_TALLY, type FileResult, type Report, add, isSuccess, summary, withFailures } from "./test/tally.ts";
import { isMain } from "./test/tiers.ts";
import { runVitest } from "./test/vitest.ts";

const args = process.argv.slice(2);
const stopping = new AbortController();
const commit = currentCommit();
const notRun: string[] = [];
/** The files that failed or did not run. */
const notPassed: string[] = [];
let total = EMPTY_TALLY;

function skip(files: readonly string[], reason: string): void {
  for (const file of files) {
    notPassed.push(file);
    notRun.push(`Not run: ${file} (${reason})`);
    total = add(total, { ...EMPTY_TALLY, skipped: countTests(file, readFileSync(file, "utf8")) });
  }
}

/** Returns the files that can run on this machine, and skips the others. */
function runnable(files: readonly string[]): readonly string[] {
  const containerFiles = files.filter((file) => needsDocker(projectOf(file)));
  if (containerFiles.length === 0 || stopping.signal.aborted) return files;
  const docker = findDocker(process.cwd());
  if (docker.kind === "ready") return files;
  skip(containerFiles, docker.reason);
  if (docker.kind === "broken") total = withFailures(total, [`Docker could not be set up: ${docker.reason}`]);
  return files.filter((file) => !containerFiles.includes(file));
}

/** Vitest runs once for the files whose temporary files may be in memory, and once for those that need a disk. */
function splitByDisk(batch: Batch): Batch[] {
  const parts = Map.groupBy(runnable(batch.files), (file) => MEMORY_DISK_PROJECTS.includes(projectOf(file)));
  // The user's filter may match files of only one part.
  const filter = parts.size > 1 && batch.vitestArgs && { vitestArgs: [...batch.vitestArgs, "--passWithNoTests"] };
  return [...parts.values()].map((files) => ({ ...batch, ...filter, files }));
}

/** Adds the batch's results to the total, and returns the files that passed. */
async function runBatch(batch: Batch): Promise<FileResult[]> {
  const { signal } = stopping;
  let report: Report = { files: [], failures: [] };
  if (!signal.aborted) {
    if (batch.title !== undefined) console.log(`${batch.title}: ${batch.files.length} files`);
    report = await runVitest(batch, signal);
  }
  for (const { file, passed, skipped, failures } of report.files) {
    if (failures.length > 0) notPassed.push(file);
    const isAllSkipped = skipped > 0 && passed + failures.length === 0;
    if (isAllSkipped && batch.vitestArgs === undefined) notRun.push(`Not run: ${file} (it skipped all its tests)`);
  }
  total = withFailures(report.files.reduce(add, total), report.failures);
  const missing = batch.files.filter((file) => !report.files.some((result) => result.file === file));
  if (batch.vitestArgs === undefined && missing.length > 0) {
    skip(missing, signal.aborted ? "stopped" : "no result");
    if (!signal.aborted) total = withFailures(total, [`Vitest reported no result for ${missing.length} files`]);
  }
  // Any file may have caused a failure of the whole run, such as a leaked secret.
  return report.failures.length > 0 ? [] : report.files.filter(isSuccess);
}

function recordPasses({ vitestArgs }: Batch, results: readonly FileResult[]): void {
  // The user's filter may have skipped most of a file.
  const files = results.flatMap(({ file, skipped }) => (vitestArgs === undefined || skipped === 0 ? [file] : []));
  if (commit !== undefined && files.length > 0) savePasses(files, commit);
}

function recordDurations({ isThorough }: Batch, results: readonly FileResult[]): void {
  const existing = new Set(allTestFiles());
  const durations = new Map([...readDurations()].filter(([file]) => existing.has(file)));
  for (const { file, seconds, cpuSeconds } of results) {
    // The landing tier's budget is for a run without the main files' long cases.
    const times = isThorough && isMain(file) ? durations.get(file) : { seconds, cpuSeconds };
    durations.set(file, { ...times, passedAt: commit });
  }
  writeDurations(durations);
}

/** Prints the commit at which each file last passed, unless it has just passed. */
function printCommits(notRepeated: Progress["passed"]): void {
  for (const result of notRepeated)
    console.log(`Not repeated: ${result.file} (passed at ${result.commit ?? "no commit"})`);
  if (notPassed.length > 0) {
    const lastPass = readLastPasses(readDurations());
    for (const file of notPassed) console.log(`${file}: ${describePass(lastPass(file))}`);
  }
  if (commit !== undefined) console.log(`This run tested commit ${commit}.`);
}

async function run(selected: readonly Batch[], progress: Progress | undefined): Promise<void> {
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => stopping.abort());
  const earlier = new Map(progress?.passed.map((result) => [result.file, result]));
  for (const batch of selected) {
    total = batch.files.flatMap((file) => earlier.get(file) ?? []).reduce(add, total);
    for (const part of splitByDisk({ ...batch, files: batch.files.filter((file) => !earlier.has(file)) })) {
      const passed = await runBatch(part);
      recordPasses(part, passed);
      if (args.includes("--record")) recordDurations(part, passed);
      if (progress === undefined) continue;
      progress.passed.push(...passed.map((result) => ({ ...result, commit })));
      saveProgress(progress);
    }
  }
  if (stopping.signal.aborted) total = withFailures(total, ["the run was stopped before its end"]);
  if (process.env["COTAL_TEST_REQUIRE_ALL"] && notRun.length > 0)
    total = withFailures(total, [`COTAL_TEST_REQUIRE_ALL is set, but some files could not run (${notRun.length})`]);
  printCommits(selected.flatMap(({ files }) => files.flatMap((file) => earlier.get(file) ?? [])));
  if (progress !== undefined && !isSuccess(total)) console.log("To continue, repeat the command with --resume.");
  console.log([...notRun, summary(total)].join("\n"));
  if (!isSuccess(total)) process.exitCode = 1;
}

const { batches, isResumable } = select(args.filter((arg) => arg !== "--list"));
if (args.includes("--list")) {
  console.log(batches.flatMap(({ files }) => files).join("\n"));
} else {
  if (args.includes("--long")) {
    // Other runs use a fixed seed. Long runs explore new inputs.
    process.env["COTAL_TEST_SEED"] ??= String(randomInt(1, 2 ** 31));
    console.log(`COTAL_TEST_SEED=${process.env["COTAL_TEST_SEED"]}`);
  }
  const openProgress = args.includes("--resume") ? resumeProgress : startProgress;
  await run(batches, isResumable ? openProgress() : undefined);
}
