/**
 * Splits a check into its `suites`, and joins their results.
 *
 * Invariant: each suite is judged by its own output, and the check has the worst status of any. So the tests of one suite
 * never hide that another one failed, or ran none.
 */
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import type { CheckRun, CheckStatus } from "../../contract/evidence.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";

/** The same as `FullRun` in `check.ts`, which imports this file. */
type FullRun = CheckRun & { readonly isPartial?: boolean | undefined };

/** A suite that cannot run comes first, because no work of the coder's helps with that. */
const WORST_FIRST: readonly CheckStatus[] = ["cannot-run", "failed", "unconfirmed", "flaky", "passed"];
const MAX_COMMAND_CHARACTERS = 200;

/** A command without `suites` is its own only suite. */
export function suitesOf({ suites, ...command }: TeamCommand): TeamCommand[] {
  return suites?.map((script) => ({ ...command, command: ["sh", "-c", script] })) ?? [command];
}

/** Returns the ending of the first suite that failed, with the output of all. */
export function joinResults(results: readonly ExecResult[]): ExecResult {
  const { ok = true, exitCode = 0, stopped } = results.find((result) => !result.ok) ?? {};
  const joined = (stream: "stdout" | "stderr"): string => results.map((result) => result[stream]).join("\n");
  return { ok, exitCode, stopped, stdout: joined("stdout"), stderr: joined("stderr") };
}

export function combineRuns(given: readonly (FullRun & { readonly command: string })[]): FullRun {
  const runs = given.map((run) => ({ ...run, command: keepStart(run.command, MAX_COMMAND_CHARACTERS, "…") }));
  const worst = runs.reduce((a, b) => (WORST_FIRST.indexOf(b.status) < WORST_FIRST.indexOf(a.status) ? b : a));
  const failed = runs.filter(({ status }) => status === "failed" || status === "cannot-run");
  const failures = runs.flatMap((run) => run.failures ?? []);
  const sum = (name: "passed" | "failed" | "skipped"): number =>
    runs.reduce((total, { counts }) => total + (counts?.[name] ?? 0), 0);
  const hasCounts = runs.some(({ counts }) => counts !== undefined);
  return {
    status: worst.status,
    reason: worst.reason && `${worst.command}: ${worst.reason}`,
    exitCode: worst.exitCode,
    counts: hasCounts ? { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") } : undefined,
    failures: failures.length > 0 ? failures : undefined,
    isPartial: runs.some(({ isPartial }) => isPartial === true),
    output: (failed.length > 0 ? failed : runs).map(({ command, output }) => `$ ${command}\n${output}`).join("\n\n"),
    suites: runs.map(({ command, status, reason, counts }) => ({ command, status, reason, counts })),
  };
}

/** Describes the suites of a run that failed, after the same files have passed. */
export const flakySuites = ({ suites }: CheckRun): CheckRun["suites"] =>
  suites?.map((suite) => (suite.status === "failed" ? { ...suite, status: "flaky" } : suite));
