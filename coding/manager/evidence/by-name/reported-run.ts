/** Runs the suites of a check with reports, and judges the result as if the old failures were not there. */
import { delimiter } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import type { CheckRun } from "../../../contract/evidence.ts";
import { printable } from "../../../contract/printable.ts";
import type { ExecResult } from "../../../contract/workspace.ts";
import type { Variables } from "../../../setup/site.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import { workspaceEnvironment } from "../../processes/environment.ts";
import { GitError } from "../../processes/git.ts";
import { type Tools, commandDirectory } from "../../worktrees/checkouts.ts";
import { withVariables, worktreeEnvironment } from "../../worktrees/environment.ts";
import { runWithReporters } from "./added-reporters.ts";
import { newFailures } from "./compare.ts";
import { runWithDeclaredReports } from "./declared-reports.ts";
import { type TestReport, countOf } from "./report.ts";
import type { ReportedSuite, RunSuite } from "./source.ts";

type Suite = { readonly suite: TeamCommand; readonly variables: Variables };

/** As the old failures of a run, it excuses nothing. */
export const NO_FAILURES: TestReport = { tests: [], gaps: [], restSucceeded: true };

/** `run` gets `variables` together with those that the reports need. A problem with the reports is a gap, and no error. */
export async function runReportedSuite(
  tools: Tools,
  checkout: Copy,
  { suite, variables }: Suite,
  run: RunSuite,
): Promise<ReportedSuite> {
  let result: ExecResult | undefined;
  const runWith: RunSuite = async (more) => {
    const path = [more["PATH"], variables["PATH"]].filter(Boolean).join(delimiter);
    result = await run({ ...variables, ...more, ...(path !== "" && { PATH: path }) });
    return result;
  };
  try {
    return await collectReports(tools, checkout, { suite, variables }, runWith);
  } catch (thrown) {
    if (!(thrown instanceof GitError)) throw thrown;
    const gap = `the reports could not be collected: ${printable(thrown.message, 300)}`;
    return { result: result ?? (await runWith({})), reported: { tests: [], gaps: [gap], output: "" } };
  }
}

function collectReports(
  tools: Tools,
  checkout: Copy,
  { suite, variables }: Suite,
  run: RunSuite,
): Promise<ReportedSuite> {
  const place = { git: tools.git, checkout };
  if (typeof suite.report === "object") {
    const declared = { suite, directory: commandDirectory(tools, checkout), reports: suite.report };
    return runWithDeclaredReports(place, declared, run);
  }
  const environment = worktreeEnvironment(workspaceEnvironment(tools.variables, suite.env ?? []), checkout);
  return runWithReporters(place, withVariables(environment, variables), run);
}

export function joinReports(suites: readonly ReportedSuite[]): TestReport {
  const stopped = suites.flatMap(({ result }) => result.stopped ?? []);
  return {
    tests: suites.flatMap(({ reported }) => reported.tests),
    gaps: [
      ...stopped.map((cause) => `the command was stopped (${cause})`),
      ...suites.flatMap(({ reported }) => reported.gaps),
    ],
    restSucceeded: suites.every(({ result }) => result.ok),
  };
}

/** Gives a run the reports' counts, without the old failures. It fails if another test does, or if tests may be missing. */
export function withoutOldFailures<Run extends CheckRun>(run: Run, report: TestReport, old: TestReport): Run {
  if (report.tests.length === 0 && report.gaps.length === 0) return run;
  const failures = newFailures(old, report);
  const counts = { ...countsOf(report), failed: failures.length };
  // The reporters have made the command exit with 0.
  const failed = { status: "failed", exitCode: run.status === "failed" ? run.exitCode : 1 } as const;
  if (failures.length > 0) return { ...run, ...failed, reason: "tests fail", counts, failures };
  const [gap] = report.gaps;
  return { ...run, ...(gap !== undefined && { ...failed, reason: gap }), counts, failures: undefined };
}

export const countsOf = ({ tests }: TestReport): NonNullable<CheckRun["counts"]> => ({
  passed: countOf(tests, "passed"),
  failed: countOf(tests, "failed"),
  skipped: countOf(tests, "skipped"),
});
