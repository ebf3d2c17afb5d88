/**
 * Tests a change in its worktree: on its base, on its commit, and on its base with only its tests.
 *
 * Invariant: each run starts from exactly the committed files, and the worktree has those of the commit afterwards.
 */
import type { CheckRun, TestEvidence } from "../../../../shared/changes/contract/evidence.ts";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { type BaseResult, readBaseResult, saveBaseResult } from "./base-results.ts";
import { type FullRun, commandLine, hasPassed, runCheck } from "./check.ts";
import { restoreCheckout } from "../worktrees/checkouts.ts";
import { compareFailures, doubtLostTests, failsAsBefore } from "./compare-runs.ts";
import { listUnlanded, moveFiles } from "../worktrees/extra-files.ts";
import { isTestFile } from "./test-files.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";

const MAX_FAILURES = 30;
const MAX_NAME_CHARACTERS = 150;

export type TestRequest = {
  readonly base: string;
  readonly commit: string;
  /** All changed paths. */
  readonly paths: readonly string[];
  readonly command: TeamCommand;
  readonly signal: AbortSignal;
};
type Context = TestRequest & { readonly worktrees: Worktrees; readonly record: WorktreeRecord };

export async function testChange(
  worktrees: Worktrees,
  record: WorktreeRecord,
  request: TestRequest,
): Promise<TestEvidence> {
  const context = { ...request, worktrees, record };
  const command = commandLine(request.command);
  let before = await testBase(context, true);
  if (request.paths.length === 0) return { command, before: shortened(before) };
  let after = (await testFiles(context)).run;
  if (after.status === "failed" && after.exitCode !== undefined) {
    const rerun = (await testFiles(context)).run;
    if (hasPassed(rerun))
      after = { ...after, status: "flaky", reason: rerun.reason ?? "they failed, and then passed when run again" };
  }
  // The machine may have changed since an earlier task, in which case the failure is not the coder's.
  if (!hasPassed(after) && before.reused === true) before = await testBase(context, false);
  const runs = { command, before: shortened(before), after: shortened(doubtLostTests(before.counts, after)) };
  if (!hasPassed(after)) return { ...runs, failsAsBefore: failsAsBefore(before, after) };
  return { ...runs, changedTests: await testChangedTests(context, before) };
}

/** Makes a run fit in the result of a step. */
function shortened({ isPartial: _isPartial, failures, ...run }: FullRun): CheckRun {
  if (failures === undefined) return run;
  const names = [...new Set(failures)].slice(0, MAX_FAILURES);
  return { ...run, failures: names.map((name) => keepStart(name, MAX_NAME_CHARACTERS)) };
}

async function testBase(context: Context, mayReuse: boolean): Promise<FullRun> {
  const { worktrees, record, base, command, paths } = context;
  const { data, commands, workspace } = worktrees.tools;
  const shared = [
    record.repository,
    workspace,
    base,
    command,
    commands.find("setup"),
    record.sandbox,
    record.shell?.variables,
  ];
  // Once an agent has worked here, the result may depend on its ignored files, and holds only for this worktree.
  const own = [...shared, record.path];
  let result = mayReuse ? (readBaseResult(data, own) ?? readBaseResult(data, shared)) : undefined;
  if (result === undefined) {
    result = { v: 2, worktree: record.path, ...(await testFiles(context, [])) };
    if (result.run.status !== "cannot-run") saveBaseResult(data, paths.length === 0 ? shared : own, result);
  }
  const earlier = worktrees.recordAt(record.path).outputs ?? [];
  if (result.outputs.some((each) => !earlier.includes(each)))
    worktrees.records.save(record, { outputs: [...new Set([...earlier, ...result.outputs])] });
  return result.worktree === record.path ? result.run : { ...result.run, reused: true };
}

async function testChangedTests(context: Context, before: FullRun): Promise<TestEvidence["changedTests"]> {
  const { worktrees, record, base, commit, paths } = context;
  const listing = ["diff-tree", "-r", "-z", "--name-only", "--diff-filter=d", base, commit];
  const tests = (await worktrees.tools.git.list(record.repository, listing)).filter(isTestFile);
  if (tests.length === 0) return "none";
  if (paths.every(isTestFile)) return "pass";
  if (!hasPassed(before) && before.failures === undefined) return "unknown";
  const { run } = await testFiles(context, tests);
  if (run.status === "passed") return "pass";
  return run.status === "failed" && run.exitCode !== undefined && compareFailures(before, run) === "new"
    ? "fail"
    : "unknown";
}

/** Tests the commit, or the base with `only` these files of the commit. */
function testFiles(context: Context, only?: readonly string[]): Promise<Pick<BaseResult, "run" | "outputs">> {
  const { worktrees, base, commit, command, signal } = context;
  const { tools, records } = worktrees;
  const { git } = tools;
  const { path } = context.record;
  const current = (): WorktreeRecord => worktrees.recordAt(path);
  return worktrees.temporarily(current(), commit, async () => {
    const start = only === undefined ? commit : base;
    await restoreCheckout(git, current(), commit);
    // They will not land, so the tests must pass without them.
    const aside = await listUnlanded(git, current());
    if (aside.length > 0) records.save(current(), { aside });
    await moveFiles(git, path, aside, "aside");
    if (start !== commit) await restoreCheckout(git, current(), start);
    if (only !== undefined && only.length > 0) {
      const input = only.map((file) => `:(literal)${file}`).join("\0");
      await git.run(path, ["checkout", "--quiet", commit, "--pathspec-from-file=-", "--pathspec-file-nul"], { input });
      await git.run(path, ["commit", "--quiet", "--message=Tests only"], { settings: await git.identity(path) });
    }
    const ignored = new Set(await git.ignored(path));
    const run = await runCheck(tools, current(), {
      command,
      signal,
      onSetup: (change) => records.save(current(), change),
    });
    const created = (await git.ignored(path)).filter((entry) => !ignored.has(entry));
    if (created.length > 0) records.save(current(), { prepared: [...(current().prepared ?? []), ...created] });
    return { run, outputs: await restoreCheckout(git, current(), start) };
  });
}
