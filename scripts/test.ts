/**
 * Runs Vitest, audits the run for leaked secrets and unrecorded credentials, and prints `N passed, N failed`.
 * Suite flags are listed in scripts/test/suites.ts. All other arguments go to Vitest.
 *
 * Invariants
 * 1. The counts are always the last line on standard output, and the exit code agrees with them.
 * 2. Each audit finding counts as a failure, and so does a Vitest exit code that its results do not explain.
 */
import { randomInt } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { ADMISSION_FOLDER } from "../test/support/harness/admission.ts";
import { findDocker } from "./test/docker.ts";
import { auditIssued } from "./test/issued.ts";
import { createMemoryDirectory } from "./test/memory-disk.ts";
import { TALLY_FILE } from "./test/reporter.ts";
import { PRINTED_FOLDER, findLeaks } from "./test/secrets.ts";
import { MEMORY_DISK_PROJECTS, type ProjectName, SUITE_FLAGS, needsDocker, selectProjects } from "./test/suites.ts";
import { EMPTY_TALLY, type Tally, add, isSuccess, parseTally, summary, withExit, withFailures } from "./test/tally.ts";

const VITEST = join(import.meta.dirname, "..", "node_modules", "vitest", "vitest.mjs");
const REPORTER = join(import.meta.dirname, "test", "reporter.ts");

let isInterrupted = false;

/** Runs the projects that need a disk, and then those whose temporary files may be in memory. */
async function runByDisk(projects: readonly ProjectName[], args: readonly string[]): Promise<Tally> {
  const parts = [...Map.groupBy(projects, (name) => MEMORY_DISK_PROJECTS.includes(name)).values()];
  let total = EMPTY_TALLY;
  for (const part of parts.toReversed()) {
    total = add(total, await runVitest(part, parts.length > 1 ? [...args, "--passWithNoTests"] : args));
    if (isInterrupted) break;
  }
  return total;
}

async function runVitest(projects: readonly ProjectName[], args: readonly string[]): Promise<Tally> {
  const memory = projects.every((name) => MEMORY_DISK_PROJECTS.includes(name)) ? createMemoryDirectory() : undefined;
  const directory = memory ?? mkdtempSync(join(tmpdir(), "cotal-run-"));
  const tallyFile = join(directory, "tally.json");
  const outputs = join(directory, "outputs");
  const admission = join(directory, "admission");
  for (const folder of [outputs, admission]) mkdirSync(folder);
  try {
    const options = ["--reporter=default", `--reporter=${REPORTER}`, ...projects.map((name) => `--project=${name}`)];
    const vitest = execa(process.execPath, [VITEST, "run", ...options, ...args], {
      env: {
        [TALLY_FILE]: tallyFile,
        [PRINTED_FOLDER]: outputs,
        [ADMISSION_FOLDER]: admission,
        TMPDIR: memory ?? tmpdir(),
        COTAL_TEST_WORKTREES: join(directory, "worktrees"),
      },
      stdio: ["ignore", "inherit", "inherit"],
      reject: false,
    });
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      process.on(signal, () => {
        isInterrupted = true;
        vitest.kill(signal);
      });
    }
    const { exitCode, signal } = await vitest;
    const reported = existsSync(tallyFile) ? parseTally(readFileSync(tallyFile, "utf8")) : undefined;
    const tally = withExit(reported, exitCode ?? signal);
    // Another part of the run may pass, and must not hide that this one failed before its first test.
    const isUnexplained = exitCode !== 0 && tally.failures.length === 0 && args.includes("--passWithNoTests");
    return withFailures(tally, [
      ...(isUnexplained ? ["Vitest failed before it ran a test"] : []),
      ...scanSecrets(outputs),
      ...auditLedger(outputs),
    ]);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Prints what the secret scan covered and returns its findings. */
function scanSecrets(outputs: string): string[] {
  const { leaks, files, known } = findLeaks(outputs);
  console.log(`Secret scan: searched ${files} outputs for keys, tokens and ${known} known secrets`);
  return leaks.map(({ kind, where }) => `Secret leaked: ${kind} in ${where}`);
}

/** Prints what the credential audit covered and returns its findings. */
function auditLedger(outputs: string): string[] {
  const { unrecorded, issued, unchecked } = auditIssued(outputs);
  const note =
    unchecked === 0 ? "" : `, ${unchecked} not checked because their broker had stopped or their row had expired`;
  console.log(`Credential audit: ${issued} issued${note}`);
  return unrecorded.map((credential) => `Credential issued without a ledger row: ${credential}`);
}

async function run(args: readonly string[]): Promise<Tally> {
  const projects = selectProjects(args, process.cwd());
  const vitestArgs = args.filter((arg) => !SUITE_FLAGS.has(arg));
  if (args.includes("--long")) {
    process.env["COTAL_TEST_THOROUGH"] = "1";
    // Other runs use a fixed seed. Long runs explore new inputs.
    process.env["COTAL_TEST_SEED"] ??= String(randomInt(1, 2 ** 31));
    console.log(`COTAL_TEST_SEED=${process.env["COTAL_TEST_SEED"]}`);
  }
  const docker = projects.some(needsDocker) ? findDocker(process.cwd()) : undefined;
  if (docker === undefined || docker.kind === "ready") return runByDisk(projects, vitestArgs);

  const tally = await runByDisk(
    projects.filter((project) => !needsDocker(project)),
    vitestArgs,
  );
  console.log(`THE CONTAINER SUITE DID NOT RUN: ${docker.reason}`);
  return withFailures(tally, docker.kind === "broken" ? ["the container suite did not run"] : []);
}

const total = await run(process.argv.slice(2));
if (!isSuccess(total)) process.exitCode = 1;
console.log(summary(total));
