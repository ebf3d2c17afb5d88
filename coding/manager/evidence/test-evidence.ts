/**
 * Tests a change in its worktree: on its base, on its commit, and on its base with only its tests.
 *
 * Invariants
 * 1. Each run starts from exactly the committed files, and the worktree has those of the commit afterwards.
 * 2. A result is reused only for the same files, command and environment. A failure that is the result of a step is
 *    never reused, so a retry runs the command.
 */
import type { CheckRun, TestComparison, TestEvidence } from "../../contract/evidence.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type BaseResult, forgetResult, readBaseResult, readChangeResult, saveResult } from "./stored-results.ts";
import type { AddedFile } from "../../contract/review.ts";
import { compareReports } from "./by-name/compare.ts";
import {
  type ReportedResult,
  asBaseline,
  compareRun,
  flakyText,
  hasNoNewFailure,
  isReported,
  mayGiveReport,
  withDoubt,
  withOldFailures,
  withPlainRuns,
} from "./by-name/old-failures.ts";
import type { TestReport } from "./by-name/report.ts";
import { NO_FAILURES, countsOf } from "./by-name/reported-run.ts";
import { findInlineTests } from "./inline-tests.ts";
import { failedMeasurement, planLines } from "./lines/measure.ts";
import { type ConfirmRequest, confirmBase, confirmChange } from "./observe/confirm.ts";
import { type Plan, planForBase, planForChange } from "./observe/plan.ts";
import { flakySuites } from "./suites.ts";
import { findRunner } from "./runner.ts";
import { editedEntries } from "../setup/installed.ts";
import { workspaceEnvironment } from "../processes/environment.ts";
import { type CheckRequest, type CheckResult, type FullRun, commandLine, hasPassed, runCheck } from "./check.ts";
import { commitFiles, commitFilesOf } from "../worktrees/add-files.ts";
import { commandDirectory, restoreCheckout } from "../worktrees/checkouts.ts";
import { saveEdits } from "../worktrees/saved-edits.ts";
import { compareFailures, doubtLostTests, doubtPrintedFailures, failsAsBefore } from "./compare-runs.ts";
import { listIgnored, listUnlanded, moveFiles } from "../worktrees/extra-files.ts";
import { isTestFile } from "./test-files.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";

const MAX_FAILURES = 30;
const MAX_NAME_CHARACTERS = 150;
/** A base run this long before a worktree was created says as much as one in that worktree. */
const RECENT_MS = 5 * 60_000;
const FAILS_WHEN_MEASURED =
  "the check failed three times while measured, and passed without; if it is not flaky, use --no-coverage or coverage: false";

export type TestRequest = {
  readonly base: string;
  readonly commit: string;
  /** All changed paths. */
  readonly paths: readonly string[];
  readonly command: TeamCommand;
  readonly signal: AbortSignal;
};
/** With `oldFailures`, every run has reports, and ignores those failures. */
type Context = TestRequest &
  Pick<CheckRequest, "oldFailures"> & { readonly worktrees: Worktrees; readonly record: WorktreeRecord };
type Base = Pick<BaseResult, "run" | "report">;
/** With `command-fails`, no runner reported a failed test, so a compiler or a linter may be what failed. */
type ResultOnBase = TestEvidence["changedTests"] | "command-fails";

export async function testChange(
  worktrees: Worktrees,
  record: WorktreeRecord,
  request: TestRequest,
): Promise<TestEvidence> {
  const { data, git } = worktrees.tools;
  const context = { ...request, worktrees, record };
  if (request.paths.length === 0) {
    const { run, report } = await testBase(context, "unless-failed");
    const byName = report && compareReports(report, report);
    return { command: commandLine(request.command), before: shortened(run), byName };
  }

  // The result may depend on the worktree's ignored files, so it holds only there.
  const tree = await git.treeOf(record.repository, request.commit);
  const key = [...conditionsOf(context), record.path, record.createdAt, tree];
  const stored = readChangeResult(data, key);
  if (stored?.after !== undefined && (await editedEntries(worktrees.recordAt(record.path))).length === 0)
    return { ...stored, after: { ...stored.after, reused: true } };
  forgetResult(data, key);
  const tests = await testCommit(context);
  if (tests.after !== undefined && hasPassed(tests.after)) saveResult(data, key, { v: 1, tests });
  return tests;
}

/** What a result depends on, other than the change. */
function conditionsOf({ worktrees, record, base, command }: Context): unknown[] {
  const { commands, workspace } = worktrees.tools;
  const environment = workspaceEnvironment(worktrees.tools.variables, command.env ?? []);
  const variables = ["PATH", ...(command.env ?? [])].map((name) => record.shell?.variables[name] ?? environment[name]);
  const { repository, sandbox, shell } = record;
  const setup = [commands.find("setup"), sandbox, shell?.variables, variables];
  // An untrusted worktree lacks the copied files that the tests may need.
  return [repository, workspace, base, command, ...setup, ...(record.untrusted === undefined ? [] : ["untrusted"])];
}

async function testCommit(context: Context): Promise<TestEvidence> {
  const { worktrees, record, base, commit } = context;
  const command = commandLine(context.command);
  const stored = await testBase(context, "any");
  const plan = await planForChange({ git: worktrees.tools.git, repository: record.repository, commit }, base);
  const lines = context.command.coverage === false ? undefined : await planLines(plan, base);
  const observers = { watch: plan.watch, lines };
  const first = await testFiles({ ...context, oldFailures: stored.report }, observers);
  const byItself = withOldFailures(first) ?? (await testFiles(context, observers));
  const result = await testAgainIfFailing(context, observers, byItself);
  if (hasPassed(result.run)) {
    const { after, changedTests } = await confirmSuccess(context, stored.run, plan, result);
    const byName =
      stored.report && result === first && isReported(first) ? compareRun(stored.report, first) : undefined;
    return { command, before: shortened(stored.run), after: shortened(after), changedTests, byName };
  }

  // The machine may have changed since an earlier task, in which case the failure is not the coder's.
  const { run: before, report } = stored.run.reused === true ? await testBase(context, "recent-success") : stored;
  const runs = { command, before: shortened(before), after: shortened(result.run) };
  const byOutput = { ...runs, failsAsBefore: failsAsBefore(before, result.run) };
  if (report === undefined || result.run.status !== "failed") return byOutput;

  const withReports = { ...context, oldFailures: report };
  const reported = report === stored.report ? first : await testFiles(withReports, observers);
  if (!isReported(reported)) return byOutput;
  const { comparison, checked } = await compareTwiceIfFailing(withReports, plan, reported);
  const byName = withPlainRuns(comparison, before, result.run);
  if (!hasNoNewFailure(byName))
    return { ...runs, failsAsBefore: byName.result === "incomplete" && byOutput.failsAsBefore, byName };

  // From here on, both commits count as if their old failures had passed.
  const passedBefore: FullRun = {
    status: "passed",
    counts: { ...countsOf(report), failed: 0 },
    output: checked.run.output,
  };
  const { after, changedTests } = await confirmSuccess(withReports, passedBefore, plan, checked);
  return {
    ...runs,
    after: { ...runs.after, reads: after.reads, lines: after.lines },
    failsAsBefore: true,
    // A changed test may be one that failed before.
    changedTests: changedTests === "pass" && byName.fixed.count > 0 ? "unknown" : changedTests,
    byName: withDoubt(byName, after.reason),
  };
}

/** A test that fails only once, or only while lines are measured, is a doubt and not a new failure. */
async function compareTwiceIfFailing(
  context: Context & { readonly oldFailures: TestReport },
  { watch }: Plan,
  first: ReportedResult,
): Promise<{ readonly comparison: TestComparison; readonly checked: CheckResult }> {
  const comparison = compareRun(context.oldFailures, first);
  if (comparison.result !== "new-failures") return { comparison, checked: first };
  const second = await testFiles(context, { watch });
  const again = isReported(second) ? compareRun(context.oldFailures, second) : undefined;
  if (again === undefined || !hasNoNewFailure(again)) return { comparison, checked: first };
  return { comparison: withDoubt(again, flakyText(comparison)), checked: second };
}

/** Finds out whether a check that succeeded has tested the change. */
async function confirmSuccess(
  context: Context,
  before: FullRun,
  plan: Plan,
  result: CheckResult,
): Promise<{ readonly after: FullRun; readonly changedTests: TestEvidence["changedTests"] }> {
  const ofFiles = await testChangedTests(context, before, plan, result);
  const onBase = await withInlineTests(context, before, plan, ofFiles);
  // A failure of inline tests does not show that a changed test file ran.
  const hasFailed = ofFiles === "fail" || (ofFiles === "none" && onBase === "fail");
  const known = hasFailed ? "tests-fail-without-change" : undefined;
  const run = doubtPrintedFailures(before, doubtLostTests(before.counts, result.run));
  const request: ConfirmRequest = { ...confirmRequest(context, plan), known, countsBefore: before.counts };
  const after = await confirmChange(request, { ...result, run });
  return { after, changedTests: changedTestsOf(onBase, after) };
}

/** A test that the check leaves out has neither passed nor failed. */
function changedTestsOf(onBase: ResultOnBase, after: FullRun): TestEvidence["changedTests"] {
  if (after.status === "unconfirmed" && (onBase === "pass" || onBase === "command-fails")) return "unknown";
  return onBase === "command-fails" ? "fail" : onBase;
}

function confirmRequest({ worktrees, record, command, signal, oldFailures }: Context, plan: Plan): ConfirmRequest {
  return { tools: worktrees.tools, original: worktrees.recordAt(record.path), command, signal, plan, oldFailures };
}

/** A failed run is repeated without recorders and reporters, so those cannot be what makes a check fail. */
async function testAgainIfFailing(
  context: Context,
  { watch, lines }: Pick<CheckRequest, "watch" | "lines">,
  first: CheckResult,
): Promise<CheckResult> {
  const wasMeasured = (first.measurement?.languages.size ?? 0) > 0;
  const wasReported = first.report !== undefined;
  const hasFailedByItself = first.run.status === "failed" && first.run.exitCode !== undefined;
  if (hasPassed(first.run) || (!hasFailedByItself && !wasMeasured && !wasReported)) return first;

  const second = await testFiles(context, { watch, lines: wasMeasured ? undefined : lines });
  if (!hasPassed(second.run)) return wasMeasured || wasReported ? second : first;
  // Only further measured runs tell a flaky test from one that the measurement disturbs.
  let last = wasMeasured ? await testFiles(context, { watch, lines }) : second;
  if (!hasPassed(last.run)) last = await testFiles(context, { watch, lines });
  if (!hasPassed(last.run)) return { ...second, measurement: failedMeasurement(FAILS_WHEN_MEASURED) };
  const reason = last.run.reason ?? "they failed, and then passed when run again";
  return { ...last, run: { ...first.run, status: "flaky", reason, suites: flakySuites(first.run) } };
}

/** Makes a run fit in the result of a step. */
function shortened({ isPartial: _isPartial, failures, ...run }: FullRun): CheckRun {
  if (failures === undefined) return run;
  const names = [...new Set(failures)].slice(0, MAX_FAILURES);
  return { ...run, failures: names.map((name) => keepStart(name, MAX_NAME_CHARACTERS)) };
}

/** `reuse` says which stored results will do. */
async function testBase(context: Context, reuse: "any" | "unless-failed" | "recent-success"): Promise<Base> {
  const { worktrees, record, base, paths } = context;
  const { data, git } = worktrees.tools;
  const shared = conditionsOf(context);
  // Once an agent has worked here, the result may depend on its ignored files, and holds only for this worktree.
  const own = [...shared, record.path];
  const willDo = ({ run, at = 0 }: BaseResult): boolean =>
    reuse === "any" || (hasPassed(run) && (reuse === "unless-failed" || at >= record.createdAt - RECENT_MS));
  let result = readBaseResult(data, own) ?? readBaseResult(data, shared);
  if (result === undefined || !willDo(result)) {
    const plan = await planForBase({ git, repository: record.repository, commit: base });
    const { outputs, ...checked } = await testFiles(context, { only: [], watch: plan.watch });
    const run = await confirmBase(confirmRequest(context, plan), checked);
    const reported = mayGiveReport(context.command, plan.project, run)
      ? await testFiles({ ...context, oldFailures: NO_FAILURES }, { only: [] })
      : undefined;
    const report = asBaseline(context.command, reported?.report);
    const allOutputs = [...new Set([...outputs, ...(reported?.outputs ?? [])])];
    result = { v: 3, worktree: record.path, outputs: allOutputs, run, report, at: Date.now() };
    forgetResult(data, own);
    const isUntouched = paths.length === 0 && record.hasHadAgent !== true;
    if (result.run.status !== "cannot-run") saveResult(data, isUntouched ? shared : own, result);
  }
  const earlier = worktrees.recordAt(record.path).outputs ?? [];
  if (result.outputs.some((each) => !earlier.includes(each)))
    worktrees.records.save(record, { outputs: [...new Set([...earlier, ...result.outputs])] });
  return { run: result.worktree === record.path ? result.run : { ...result.run, reused: true }, report: result.report };
}

async function testChangedTests(
  context: Context,
  before: FullRun,
  plan: Plan,
  after: CheckResult,
): Promise<ResultOnBase> {
  const { worktrees, record, base, commit, paths } = context;
  const isForTests = (path: string): boolean => isTestFile(path) || plan.tests.includes(path);
  const changed = await worktrees.tools.git.changedFiles(record.repository, base, commit);
  const only = changed.filter(({ kind, path }) => kind !== "deleted" && isForTests(path)).map(({ path }) => path);
  if (only.length === 0) return "none";
  if (paths.every(isForTests)) return "pass";
  if (!hasPassed(before) && before.failures === undefined) return "unknown";

  const command = hasPassed(before) ? commandForOnly(context, only, plan, after) : undefined;
  if (command !== undefined) {
    const run = doubtPrintedFailures(before, (await testFiles({ ...context, command }, { only })).run);
    if (run.status === "passed") return "pass";
    // Any other failure may come from the selection, as when too little of the code is covered.
    if (run.status === "failed" && run.failures !== undefined) return "fail";
  }
  return resultOnBase(before, await testFiles(context, { only }));
}

/** Unless `ofFiles` settles it, also runs the changed tests that are inside source files on the base commit. */
async function withInlineTests(
  context: Context,
  before: FullRun,
  plan: Plan,
  ofFiles: ResultOnBase,
): Promise<ResultOnBase> {
  if (ofFiles !== "none" && ofFiles !== "pass") return ofFiles;
  const inline = await findInlineTests(plan.project, context.base);
  if (inline === undefined) return ofFiles;
  if (inline.files.length === 0 || (!hasPassed(before) && before.failures === undefined)) return "unknown";
  const result = resultOnBase(before, await testFiles(context, { only: [], added: inline.files }));
  return result === "pass" && inline.isIncomplete ? "unknown" : result;
}

function resultOnBase(before: FullRun, checked: CheckResult): ResultOnBase {
  const run = doubtPrintedFailures(before, checked.run);
  if (run.status === "passed") return "pass";
  if (run.status !== "failed" || run.exitCode === undefined || compareFailures(before, run) !== "new") return "unknown";
  return run.failures !== undefined || (run.counts?.failed ?? 0) > 0 ? "fail" : "command-fails";
}

/** Any test may use a changed fixture. And a runner that is given a file may run it although the check does not. */
function commandForOnly(
  { worktrees, record, command }: Context,
  files: readonly string[],
  plan: Plan,
  { observation }: CheckResult,
): TeamCommand | undefined {
  const reads = observation?.reads;
  const isTestOfCheck = (path: string): boolean => plan.tests.includes(path) && reads?.files.has(path) === true;
  if (reads?.isSelective !== true || !files.every(isTestOfCheck)) return undefined;
  return findRunner(command, record.path, commandDirectory(worktrees.tools, record))?.only(files);
}

/** Tests the commit, or the base with `only` these files of the commit and the `added` ones. */
function testFiles(
  context: Context,
  {
    only,
    added,
    watch,
    lines,
  }: Pick<CheckRequest, "watch" | "lines"> & {
    readonly only?: readonly string[];
    readonly added?: readonly AddedFile[];
  },
): Promise<CheckResult & Pick<BaseResult, "outputs">> {
  const { worktrees, base, commit, command, signal, oldFailures } = context;
  const { tools, records } = worktrees;
  const { git } = tools;
  const { path } = context.record;
  const current = (): WorktreeRecord => worktrees.recordAt(path);
  const start = only === undefined ? commit : base;
  // The files are about to be replaced, so even the edits since the last scan must be saved.
  if (start !== commit) git.recent.forget();
  return worktrees.temporarily(current(), commit, async () => {
    await restoreCheckout(git, current(), commit);
    // They will not land, so the tests must pass without them.
    const aside = await listUnlanded(git, current());
    if (aside.length > 0) records.save(current(), { aside });
    await moveFiles(git, path, aside, "aside");
    if (start !== commit) await restoreCheckout(git, current(), start);
    if (only !== undefined && only.length > 0) await commitFilesOf(git, path, commit, only);
    if (added !== undefined) await commitFiles(git, path, added);
    const ignored = new Set(await listIgnored(git, path));
    const result = await runCheck(tools, current(), {
      command,
      watch,
      lines,
      oldFailures,
      signal,
      onSetup: (change) => records.save(current(), change),
    });
    const created = (await listIgnored(git, path)).filter((entry) => !ignored.has(entry));
    if (created.length > 0) records.save(current(), { prepared: [...(current().prepared ?? []), ...created] });
    // The first run, on the base commit, is what shows which files the tests write.
    if (commit !== base) await saveEdits(worktrees, current(), only === undefined ? [commit] : "any-commit");
    return { ...result, outputs: await restoreCheckout(git, current(), start) };
  });
}
