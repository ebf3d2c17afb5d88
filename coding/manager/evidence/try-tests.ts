/**
 * The step `try-tests`: runs tests that are not part of a change on that change, such as a reviewer's or those of another
 * attempt. It works in a temporary checkout, so the change's worktree is not touched.
 *
 * Invariants
 * 1. The check first runs without the added tests, so that neither an old failure nor the checkout is blamed on them.
 * 2. A test `fails` only if it fails every time.
 * 3. A test that passes on the base and fails on the change `fails`, whatever its output looks like.
 */
import { basename, normalize } from "node:path";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import type { AddedFile, TestTrial, TestTrials } from "../../contract/review.ts";
import type { ChangeRef, TryTestsArgs } from "../../contract/workspace.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Copy } from "../processes/sandboxes.ts";
import { GitError } from "../processes/git.ts";
import { commitFiles, commitFilesOf } from "../worktrees/add-files.ts";
import { type Tools, commandDirectory, discardChanges } from "../worktrees/checkouts.ts";
import type { Preparation, WorktreeRecord } from "../worktrees/records.ts";
import { prepareTemporary, withTemporaryCheckout } from "../worktrees/temporary.ts";
import { namesFailedTest } from "./check-output.ts";
import { type CheckResult, type FullRun, runCheck } from "./check.ts";
import { kindOf } from "./observe/file-kinds.ts";
import { findRunner } from "./runner.ts";
import { isTestFile } from "./test-files.ts";
import { hasFailed, notRun, resultOfRun } from "./trial-result.ts";

/** A test that fails half of the time still passes for a reproduction once in eight times. */
const RUNS_OF_FAILURE = 3;
const SEARCHED_CHARACTERS = 200_000;

type Request = TryTestsArgs & { readonly signal: AbortSignal };
type Context = { readonly tools: Tools; readonly record: WorktreeRecord; readonly request: Request };

/** The files of one test, and the function that commits them in a checkout. */
type Test = { readonly files: readonly string[]; readonly addTo: (checkout: string) => Promise<void> };
/** Which of the change's two commits is checked out. */
type Side = "commit" | "base";
type Scratch = Context & { readonly copy: Copy; readonly side: Side; readonly control: FullRun };

export async function tryTests(tools: Tools, record: WorktreeRecord, request: Request): Promise<TestTrials> {
  const context = { tools, record, request };
  const { change, tests: given, onBase = false } = request;
  const inChange = new Set(
    await tools.git.list(record.repository, ["ls-tree", "-r", "-z", "--name-only", change.commit]),
  );
  const tests: (Test | TestTrial)[] = [];
  for (const test of given)
    tests.push("from" in test ? await testOfChange(context, test.from) : attachedTest(context, test, inChange));

  const onChange = await runAll(context, "commit", tests.filter(isTest));
  const failing = [...onChange].flatMap(([test, trial]) => (hasFailed(trial) ? [test] : []));
  const before = await runAll(context, "base", onBase ? failing : []);

  const trials = tests.map((test): TestTrial => {
    if (!isTest(test)) return test;
    const { result } = before.get(test) ?? {};
    return {
      ...(onChange.get(test) ?? notRun("it was not tried")),
      ...(result === "passes" && { result: "fails" }),
      isInChange: test.files.every((path) => inChange.has(path)),
      ...(result !== undefined && { onBase: result === "fails" || result === "passes" ? result : "unknown" }),
    };
  });
  return { trials };
}

const isTest = (test: Test | TestTrial): test is Test => "files" in test;

/** Any other file could make the tests fail by changing the product or its settings. */
function attachedTest({ tools, request }: Context, file: AddedFile, inChange: ReadonlySet<string>): Test | TestTrial {
  const { path } = file;
  if (normalize(path) !== path || !isTestFile(path)) return notRun(`${path} is not the path of a test`);
  if (inChange.has(path) && request.mayReplace !== true) return notRun(`it would replace the file ${path}`);
  return { files: [path], addTo: (checkout) => commitFiles(tools.git, checkout, [file]) };
}

async function testOfChange({ tools, record }: Context, { base, commit }: ChangeRef): Promise<Test | TestTrial> {
  const changed = await tools.git.changedFiles(record.repository, base, commit);
  const files = changed.filter(({ kind, path }) => kind !== "deleted" && isTestFile(path)).map(({ path }) => path);
  if (files.length === 0) return notRun("no test file was added or edited");
  return { files, addTo: (checkout) => commitFilesOf(tools.git, checkout, commit, files) };
}

async function runAll(context: Context, side: Side, tests: readonly Test[]): Promise<Map<Test, TestTrial>> {
  const { tools, record, request } = context;
  const trials = new Map<Test, TestTrial>();
  if (tests.length === 0) return trials;
  const name = `${basename(record.path)}+trial`;
  const commit = request.change[side];
  try {
    await withTemporaryCheckout(tools, { original: record, name, commit }, async (copy) => {
      await prepareTemporary(tools, copy, request.signal);
      const { run: control } = await check(context, copy, tools.commands.require(request.check));
      const scratch = { ...context, copy, side, control };
      for (const test of tests) trials.set(test, await runOne(scratch, test));
    });
  } catch (thrown) {
    // The setup failed, as it may on a base that lacks the change's dependencies.
    const { code, message } = toCotalError(thrown);
    if (code !== ErrorCode.FailedPrecondition) throw thrown;
    for (const test of tests) if (!trials.has(test)) trials.set(test, notRun(message.split("\n")[0] ?? ""));
  }
  return trials;
}

async function runOne(scratch: Scratch, test: Test): Promise<TestTrial> {
  const { tools, request, copy, side } = scratch;
  await discardChanges(tools.git, copy.path, request.change[side]);
  try {
    await test.addTo(copy.path);
  } catch (thrown) {
    if (!(thrown instanceof GitError)) throw thrown;
    return notRun("Git refuses its path");
  }

  const { trial: first, repeat } = await firstRun(scratch, test);
  // A build error becomes a failure only through a comparison with the base.
  const mayBeFailure = request.onBase === true ? hasFailed(first) : first.result === "fails";
  if (side === "base" || !mayBeFailure) return first;
  for (let run = 2; run <= RUNS_OF_FAILURE; run += 1) {
    const again = await repeat();
    if (!hasFailed(again)) return again.result === "passes" ? { ...first, result: "flaky" } : again;
  }
  return first;
}

/** Runs only the test's own files if the runner allows that, and otherwise the whole check. */
async function firstRun(
  scratch: Scratch,
  { files }: Test,
): Promise<{ trial: TestTrial; repeat: () => Promise<TestTrial> }> {
  const { tools, request, copy, side, control } = scratch;
  const whole = tools.commands.require(request.check);
  const runWith = async (command: TeamCommand): Promise<[CheckResult, TestTrial]> => {
    const checked = await check(scratch, copy, command, files);
    const comparison = { control, files, isSelected: command !== whole, hasFailedElsewhere: side === "base" };
    return [checked, resultOfRun(checked, comparison)];
  };
  const repeater = (command: TeamCommand) => async (): Promise<TestTrial> => (await runWith(command))[1];

  const testFiles = files.filter((path) => kindOf(path) === "test");
  const runner = findRunner(whole, copy.path, commandDirectory(tools, copy));
  const selection = testFiles.length === 0 ? undefined : runner?.only(testFiles);
  if (selection !== undefined) {
    const [{ run }, trial] = await runWith(selection);
    // A failure without a failed test may come from the selection, as when too little of the code is covered.
    const isUnexplained = run.exitCode !== undefined && trial.result !== "does-not-build" && !namesFailedTest(run);
    if (!isUnexplained) return { trial, repeat: repeater(selection) };
  }
  return { trial: (await runWith(whole))[1], repeat: repeater(whole) };
}

function check(
  { tools, request }: Context,
  copy: Copy,
  command: TeamCommand,
  files: readonly string[] = [],
): Promise<CheckResult> {
  return runCheck(tools, copy, {
    command,
    signal: request.signal,
    watch: { files, renewed: files, unrelated: [] },
    streamCharacters: SEARCHED_CHARACTERS,
    onSetup: (preparation: Preparation): Copy => Object.assign(copy, preparation),
  });
}
