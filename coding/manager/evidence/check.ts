/**
 * Runs a project's tests in a checkout, and decides what the result shows.
 *
 * Invariants
 * 1. The status is `passed` only if the dependencies match the manifests, and nothing leads to the user's checkout.
 * 2. A repository's checks run one at a time, unless they declare `parallel`. See `../worktrees/check-queue.ts`.
 */
import { existsSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { z } from "zod";
import { CheckRun } from "../../contract/evidence.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import type { TestReport } from "./by-name/report.ts";
import { joinReports, runReportedSuite, withoutOldFailures } from "./by-name/reported-run.ts";
import type { ReportedSuite } from "./by-name/source.ts";
import { type Report, missingProgram, ranNoTests, readReport, readResults } from "./check-output.ts";
import { excerptOfFailure, excerptOfSuccess } from "./excerpt.ts";
import { type Measurement, measureLines } from "./lines/measure.ts";
import type { LineTarget } from "./lines/recording.ts";
import { showingOutput } from "./live-output.ts";
import { type Reads, type Watch, recordReads } from "./observe/access-times.ts";
import { combineRuns, joinResults, suitesOf } from "./suites.ts";
import { createCheckQueue } from "../worktrees/check-queue.ts";
import { type Tools, commandDirectory } from "../worktrees/checkouts.ts";
import { digestInstalled } from "../setup/installed.ts";
import { type SetupOutcome, refreshSetup, siteOf } from "../setup/prepare.ts";
import type { Variables } from "../../setup/site.ts";
import type { Copy } from "../processes/sandboxes.ts";
import { buildBeforeCheck, describeBuildFailure, findLeaks, isBuildFailure, planSingleRun } from "../setup/index.ts";
import { adviceAboutPath } from "../worktrees/location.ts";
import type { Preparation } from "../worktrees/records.ts";
import { findRegistryOutage, outageOf } from "../waits/registry.ts";

const STREAM_CHARACTERS = 4000;
/** How much of each output stream is searched for results. */
const SEARCHED_BYTES = 4 * 1024 * 1024;
const NOT_STARTED = [126, 127];
/** Such as `.venv/bin/pytest` or `vendor/bin/phpunit`. */
const INSTALLED_PROGRAM = /node_modules|venv|(?:^|\/)vendor\//;

const inTurn = createCheckQueue();

/** Its `failures` are all the names as printed, unless it `isPartial` because the output was too long. */
export const FullRun = CheckRun.extend({ isPartial: z.boolean().optional() });
export type FullRun = z.infer<typeof FullRun>;

/** What a command that succeeded did. `reads` is absent if no file was watched, or access times are not recorded. */
export type Observation = { readonly reads: Reads | undefined; readonly report: Report };
export type CheckResult = {
  readonly run: FullRun;
  readonly observation?: Observation | undefined;
  /** Present if the request had `lines`, and the command started. */
  readonly measurement?: Measurement | undefined;
  /** Present if the request had `oldFailures`, and the command started. */
  readonly report?: TestReport | undefined;
};

const NO_FILES: Watch = { files: [], renewed: [], unrelated: [] };

export type CheckRequest = {
  readonly command: TeamCommand;
  readonly signal: AbortSignal;
  /** The files whose reads to record. */
  readonly watch?: Watch | undefined;
  /** The lines to measure. */
  readonly lines?: LineTarget | undefined;
  /** Asks for the runners' reports. The tests that failed in this earlier report then do not make the run fail. */
  readonly oldFailures?: TestReport | undefined;
  /** How much of the end of each output stream to return. */
  readonly streamCharacters?: number;
  /** Stores what a repeated setup or the tests changed, and returns the checkout with it. */
  readonly onSetup: (preparation: Preparation) => Copy;
};

/** `cotal do` declares its commands as scripts for `sh`. */
export const commandLine = ({ command }: TeamCommand): string =>
  (command.length === 3 && command[0] === "sh" && command[1] === "-c" ? command.slice(2) : command).join(" ");

export const hasPassed = ({ status }: Pick<CheckRun, "status">): boolean =>
  status !== "failed" && status !== "cannot-run";

type Execution = {
  readonly result: ExecResult;
  /** The result of each suite, or else only that of the command. Empty if the build failed. */
  readonly parts: readonly { readonly command: TeamCommand; readonly result: ExecResult }[];
  readonly reads?: Reads;
  readonly report?: TestReport | undefined;
  readonly measurement?: Measurement | undefined;
};

/** Builds what the tests need, and runs them. Only the command's own reads are recorded. */
function runTests(
  tools: Tools,
  checkout: Copy,
  { command, signal, watch = NO_FILES, lines, oldFailures }: CheckRequest,
  singleRun: Variables,
): Promise<Execution> {
  return inTurn(checkout.repository, command.parallel === true, async () => {
    const isInferred = tools.commands.find("setup") === undefined;
    const failedBuild = isInferred ? await buildBeforeCheck(await siteOf(tools, checkout, { signal })) : undefined;
    if (failedBuild !== undefined) return { result: failedBuild, parts: [] };
    const parts: Execution["parts"][number][] = [];
    const reported: ReportedSuite[] = [];
    const runCommand = (forObservers: Variables): Promise<ExecResult> =>
      showingOutput(checkout.path, async (onOutput) => {
        const variables = { ...singleRun, ...forObservers };
        const options = { signal, keepBytes: SEARCHED_BYTES, onOutput };
        for (const suite of suitesOf(command)) {
          const run = (all: Variables): Promise<ExecResult> =>
            tools.commands.run(suite, commandDirectory(tools, checkout), { ...options, variables: all });
          const withReport = oldFailures && (await runReportedSuite(tools, checkout, { suite, variables }, run));
          if (withReport !== undefined) reported.push(withReport);
          parts.push({ command: suite, result: withReport?.result ?? (await run(variables)) });
        }
        return joinResults(parts.map(({ result }) => result));
      });
    const { result, measurement } = await measureLines(tools, checkout, { command, target: lines }, (forLines) =>
      recordReads(tools.git, checkout.path, watch, (forReads) => runCommand({ ...forLines, ...forReads })),
    );
    return { ...result, parts, measurement, report: oldFailures && joinReports(reported) };
  });
}

export function runCheck(tools: Tools, given: Copy, request: CheckRequest): Promise<CheckResult> {
  let checkout = given;
  const onSetup = (preparation: Preparation): Copy => (checkout = request.onSetup(preparation));
  const attempt = (): Promise<Attempt> => attemptCheck(tools, checkout, { ...request, onSetup });
  return tools.waits.untilRegistryAnswers(given, request.signal, attempt, ({ outage }) => outage);
}

/** With `outage`, a package registry was down, and so the tests did not run. */
type Attempt = CheckResult & { readonly outage?: string | undefined };

async function attemptCheck(tools: Tools, given: Copy, request: CheckRequest): Promise<Attempt> {
  const { signal, onSetup, oldFailures } = request;
  const site = await siteOf(tools, given, { signal });
  const plans = suitesOf(request.command).map(({ command }) => planSingleRun(site, command));
  const refusal = plans.find((plan) => plan.refusal !== undefined)?.refusal;
  const variables: Variables = Object.fromEntries(plans.flatMap((plan) => Object.entries(plan.variables)));
  if (refusal !== undefined) return { run: { status: "cannot-run", reason: refusal, output: "" } };
  const { preparation, error } = await refreshSetup(tools, given, { signal });
  const checkout = Object.keys(preparation).length === 0 ? given : onSetup(preparation);
  // The tests would run with the dependencies of other manifests.
  if (error !== undefined && given.dependencies !== undefined) {
    const run = { status: "failed", reason: "the dependencies cannot be installed", output: error.message } as const;
    return { run, outage: outageOf(error) };
  }
  const { result, parts, reads, measurement, report } = await runTests(tools, checkout, request, variables);
  onSetup({ installed: await digestInstalled(checkout) });
  const hasSuites = request.command.suites !== undefined && parts.length > 0;
  const described = hasSuites
    ? await describeSuites(tools, checkout, request, parts, error)
    : await describeRun(tools, checkout, request, result, error);
  const run = report && oldFailures ? withoutOldFailures(described, report, oldFailures) : described;
  if (!result.ok) {
    // Go, Cargo and Maven download as part of the test command. A test that ran may print anything.
    const ownOutage = (run.counts ?? run.failures) === undefined ? findRegistryOutage(result) : undefined;
    return { run, measurement, report, outage: outageOf(error) ?? ownOutage };
  }
  const printed = readReport(commandLine(request.command), `${result.stdout}\n${result.stderr}`);
  return { run, measurement, report, observation: { reads, report: printed } };
}

async function describeSuites(
  tools: Tools,
  checkout: Copy,
  request: CheckRequest,
  parts: Execution["parts"],
  error: SetupOutcome["error"],
): Promise<FullRun> {
  // Only the output of the suites that failed is shown, if any did.
  const shown = parts.filter(({ result }) => !result.ok).length || parts.length;
  const streamCharacters = Math.floor((request.streamCharacters ?? STREAM_CHARACTERS) / shown);
  const runs = [];
  for (const { command, result } of parts) {
    const run = await describeRun(tools, checkout, { ...request, command, streamCharacters }, result, error);
    runs.push({ ...run, command: commandLine(command) });
  }
  return combineRuns(runs);
}

/** `error` is that of a setup that has never succeeded in this checkout. */
async function describeRun(
  tools: Tools,
  checkout: Copy,
  request: CheckRequest,
  result: ExecResult,
  error: SetupOutcome["error"],
): Promise<FullRun> {
  const { command, streamCharacters = STREAM_CHARACTERS } = request;
  // With reports, a command also succeeds if tests fail.
  const excerptOf = result.ok && request.oldFailures === undefined ? excerptOfSuccess : excerptOfFailure;
  const output = excerptOf([result.stdout, result.stderr], streamCharacters);
  const { counts, failures } = readResults(`${result.stdout}\n${result.stderr}`);
  if (result.ok) {
    const [doubt] = await doubtsAbout(tools, checkout, request, result);
    return {
      ...(doubt === undefined ? { status: "passed" } : { status: "unconfirmed", reason: doubt }),
      counts,
      output,
    };
  }
  if (error !== undefined) {
    const reason = `the dependencies cannot be installed; ${error.next}`;
    return { status: "cannot-run", reason, output: `${error.message}\n${output}` };
  }
  if (isBuildFailure(result) && missingProgram(result.stderr) === undefined)
    return describeBuildFailure(result, output);
  if (result.stopped !== undefined) return { status: "failed", reason: `stopped (${result.stopped})`, output };
  const missing = missingProgram(result.stderr) ?? missingProgram(result.stdout);
  if (
    (missing === undefined && !NOT_STARTED.includes(result.exitCode ?? 0)) ||
    isToBeWritten(tools, checkout, missing)
  ) {
    const advice = await adviceAboutPath(tools.git, checkout);
    return {
      status: "failed",
      reason: `exit code ${result.exitCode}${advice === undefined ? "" : `; ${advice}`}`,
      exitCode: result.exitCode ?? undefined,
      counts,
      failures,
      isPartial: [result.stdout, result.stderr].some((text) => Buffer.byteLength(text) > SEARCHED_BYTES),
      output,
    };
  }
  const remedy = `install it, or declare a command setup in cotal.yaml that does; list ignored files that the tests need in .worktreeinclude`;
  return {
    status: "cannot-run",
    reason: `${missing ?? command.command[0]} was not found or cannot be run; ${remedy}`,
    output,
  };
}

/** The task may be to write the script that the check runs. */
function isToBeWritten({ workspace }: Tools, { repository }: Copy, program = ""): boolean {
  const isScript = program.includes("/") && !isAbsolute(program) && !INSTALLED_PROGRAM.test(program);
  return isScript && ![workspace, repository].some((directory) => existsSync(join(directory, program)));
}

async function doubtsAbout(tools: Tools, checkout: Copy, request: CheckRequest, result: ExecResult): Promise<string[]> {
  if (isWithin(checkout.repository, checkout.path))
    return ["the worktree is inside your checkout, so the tests may load the code there"];
  if (ranNoTests(`${result.stdout}\n${result.stderr}`)) return ["the command reports that it ran no tests"];
  return findLeaks(await siteOf(tools, checkout, request), request.command.command);
}
