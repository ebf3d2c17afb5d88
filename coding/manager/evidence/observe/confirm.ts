/**
 * Decides whether a check that succeeded has tested a change.
 *
 * Invariants
 * 1. A requirement is met by a read only if nothing suggests that the file was merely linted, copied or left out.
 * 2. A file that was not read may have come from a cache or an earlier build. So before a requirement counts as missed,
 *    its files are broken in a scratch copy.
 * 3. If the scratch copy gives no answer, the requirement is missed.
 * 4. A reason states only what was observed.
 * 5. Where lines were measured, they decide. Reads and scratch copies are only for files without such data.
 */
import { parse, relative } from "node:path";
import type { CheckReads, FileUse } from "../../../contract/evidence.ts";
import { printable } from "../../../contract/printable.ts";
import type { CheckResult, FullRun, Observation } from "../check.ts";
import { skipsNewTests } from "../filters.ts";
import { type LineTotals, describeLines, totalsOf } from "../lines/summary.ts";
import { findRunner } from "../runner.ts";
import { commandDirectory } from "../../worktrees/checkouts.ts";
import { isGoOrRust, languageOf } from "./file-kinds.ts";
import type { Plan } from "./plan.ts";
import { type Project, packageOf, reportedNames } from "./project.ts";
import type { Requirement } from "./requirements.ts";
import { type Reaction, type ScratchRequest, tryBreaking } from "./scratch-copy.ts";

export type ConfirmRequest = Omit<ScratchRequest, "revision"> & {
  readonly plan: Plan;
  /**
   * What other runs have shown. `tests-fail-without-change`: a runner reports that changed tests fail on the base commit.
   * `confirmed-before`: this check was confirmed for the change before it was rebased.
   */
  readonly known?: "tests-fail-without-change" | "confirmed-before" | undefined;
  /** The runner's counts on the base commit. */
  readonly countsBefore?: FullRun["counts"];
};
type Context = ConfirmRequest & Observation & Pick<CheckResult, "measurement"> & { readonly loadsWhatItReads: boolean };

/** `reaction` is absent if the files were not broken. */
type Finding = {
  readonly requirement: Requirement;
  readonly wasRead: boolean;
  readonly reaction?: Reaction | undefined;
};

const MAX_LISTED_FILES = 20;
const MAX_PATH_CHARACTERS = 200;
/** The start of `test_parse` and the end of `parse-tests`. */
const TEST_AFFIX = /^tests?[_-]?|[_-]?tests?$/g;

/** Adds what the check used to its result, which becomes `unconfirmed` if it missed a requirement. */
export async function confirmChange(request: ConfirmRequest, checked: CheckResult): Promise<FullRun> {
  const { plan, tools, original, command } = request;
  const { run, observation, measurement } = checked;
  if (observation === undefined || plan.watch.files.length === 0) return run;
  const runner = findRunner(command, original.path, commandDirectory(tools, original));
  const context = { ...request, ...observation, measurement, loadsWhatItReads: runner?.loadsWhatItReads === true };
  const code = plan.requirements.find(({ kind }) => kind === "code")?.files ?? [];
  const totals = totalsOf(measurement, code);

  const hasRunNothing = totals.reached === 0 && totals.notRun > 0 && totals.unmeasured.length === 0;
  const isSettled = run.status === "unconfirmed" || hasRunNothing;
  const open: Finding[] = [];
  for (const requirement of isSettled ? [] : requirementsAfterMeasuring(plan, totals))
    if (!(await isMet(context, requirement))) open.push({ requirement, wasRead: wasRead(context, requirement) });
  // Only so many are tried, and a file that was not read is the greater doubt.
  const required = open.toSorted((a, b) => Number(a.wasRead) - Number(b.wasRead));
  const optional = isSettled || totals.reached === 0 ? [] : await doubtfulReads(context, totals.unmeasured);
  const findings = await withReactions(request, [...required, ...optional]);

  const reads = describeReads(context, findings);
  const lines =
    code.length === 0 ? undefined : describeLines(measurement, code, (path) => useOf(context, findings, path));
  const reason =
    hasRunNothing && run.status !== "unconfirmed"
      ? whyNothingRan(context, run)
      : findDoubt(context, run, findings.slice(0, required.length));
  if (reason === undefined) return { ...run, reads, lines };
  const flaky = run.status === "flaky" ? "; it also failed once" : "";
  return { ...run, reads, lines, status: "unconfirmed", reason: `${reason}${flaky}` };
}

/** A changed line that ran shows that the check used the changed code. If none did, only unmeasured files can show it. */
function requirementsAfterMeasuring({ requirements }: Plan, totals: LineTotals): Requirement[] {
  const { reached, notRun, unmeasured } = totals;
  return requirements.flatMap((requirement): Requirement | [] => {
    if (requirement.kind !== "code" || reached + notRun === 0) return requirement;
    return reached > 0 ? [] : { kind: "code", files: unmeasured };
  });
}

/**
 * Returns the unmeasured files that may only have been linted, so that they are not mistaken for tested ones. A change
 * whose tests are known to test it is worth more runs only for a file that they do not seem to load.
 */
async function doubtfulReads(context: Context, unmeasured: readonly string[]): Promise<Finding[]> {
  const { known, reads, measurement } = context;
  if (known === "confirmed-before") return [];
  const files: string[] = [];
  for (const path of unmeasured.filter((each) => reads?.files.has(each) === true)) {
    const isNotLoaded = measurement?.notLoaded.has(path) === true;
    if (isNotLoaded || (known === undefined && !(await isMet(context, { kind: "code", files: [path] }))))
      files.push(path);
  }
  return files.length === 0 ? [] : [{ requirement: { kind: "code", files }, wasRead: true }];
}

/** A filter is the likely cause, and tells the user what to change. */
function whyNothingRan(context: Context, run: FullRun): string {
  const leftOut = doubtLeftOutTests(context, run);
  return `none of the changed lines ran${leftOut === undefined ? "" : `; ${leftOut}`}`;
}

function findDoubt(context: Context, run: FullRun, findings: readonly Finding[]): string | undefined {
  const missed =
    findings.find(({ reaction }) => reaction === "unnoticed") ??
    findings.find(({ reaction }) => reaction === undefined);
  return missed === undefined ? doubtLeftOutTests(context, run) : reasonFor(context, missed);
}

/** Says what was observed about this one file. If several were broken together, any of them may have been noticed. */
function useOf({ reads, measurement }: Context, findings: readonly Finding[], path: string): FileUse {
  if (measurement?.loaded.has(path) === true) return "loaded";
  const finding = findings.find(({ requirement }) => requirement.files.includes(path));
  if (finding?.reaction === "unnoticed") return "unnoticed";
  if (finding?.reaction === "noticed" && finding.requirement.files.length === 1) return "noticed";
  if (reads?.files.has(path) === true) return "read";
  // The check may have used it in a form that was built before it started.
  return reads === undefined || (finding?.reaction === "noticed" && !finding.wasRead) ? "unknown" : "unread";
}

/** A file that the check loaded may have tests that it left out. That is no doubt if others are known to test the change. */
function doubtLeftOutTests({ report, known, countsBefore }: Context, run: FullRun): string | undefined {
  if (known !== undefined || run.status === "unconfirmed") return undefined;
  if (skipsNewTests(countsBefore, run.counts)) return "the check skips the change's new tests";
  if (report.filter === undefined) return undefined;
  return `the check filters its tests (${report.filter}), and none that ran is known to test the change`;
}

/** Marks a run on a base commit that used none of the repository's tests. */
export async function confirmBase(request: ConfirmRequest, { run, observation }: CheckResult): Promise<FullRun> {
  const { project, requirements } = request.plan;
  const [requirement] = requirements;
  if (observation === undefined || requirement === undefined) return run;
  const { reads, report } = observation;
  // A Rust file with tests is also read when it is only compiled.
  const showsTests = (path: string): boolean =>
    project.inlineTests.has(path) ? report.ranRustTests : reads?.files.has(path) === true;
  if (requirement.files.some(showsTests)) return run;

  const [finding] = await withReactions(request, [{ requirement, wasRead: wasRead(observation, requirement) }]);
  if (finding === undefined || finding.reaction === "noticed") return run;
  if (finding.reaction !== "unnoticed" && (reads === undefined || finding.wasRead)) return run;
  return { ...run, status: "unconfirmed", reason: run.reason ?? reasonFor(observation, finding), readsNoTests: true };
}

async function withReactions(request: ConfirmRequest, findings: readonly Finding[]): Promise<Finding[]> {
  if (findings.length === 0) return [];
  const requirements = findings.map(({ requirement }) => requirement);
  const reactions = await tryBreaking({ ...request, revision: request.plan.project }, requirements);
  return findings.map((finding) => ({ ...finding, reaction: reactions.get(finding.requirement) }));
}

const wasRead = ({ reads }: Observation, { files }: Requirement): boolean =>
  files.some((path) => reads?.files.has(path) === true);

async function isMet(context: Context, requirement: Requirement): Promise<boolean> {
  const { plan, reads, known, measurement } = context;
  const { kind, files } = requirement;
  if (files.some((path) => measurement?.loaded.has(path) === true)) return true;
  // With several changed tests, it is not known which of them failed on the base commit.
  const hasFailedOnBase = kind === "code" || (kind === "test" && plan.tests.length === 1);
  if (known === "tests-fail-without-change" && hasFailedOnBase && wasRead(context, requirement)) return true;

  const read = files.filter((path) => reads?.files.has(path) === true && !plan.project.conditional.has(path));
  if (read.length === 0 || (reads?.isSelective !== true && known !== "confirmed-before")) return false;
  for (const path of onePerPackage(plan.project, read)) if (await showsUse(context, path, kind !== "code")) return true;
  return false;
}

/** Go and Cargo report packages, so one of a package's files stands for the others of its kind. */
function onePerPackage(project: Project, paths: readonly string[]): string[] {
  const keyOf = (path: string): string =>
    isGoOrRust(path) && !isCargoProgram(project, path)
      ? JSON.stringify([languageOf(path), packageOf(project, path), project.inlineTests.has(path)])
      : path;
  return [...new Map(paths.map((path) => [keyOf(path), path])).values()];
}

const inPackage = (project: Project, path: string): string => relative(packageOf(project, path), path);

/** Whether a file is among a crate's integration tests, which are programs of their own. */
const isCargoProgram = (project: Project, path: string): boolean =>
  languageOf(path) === "rust" && inPackage(project, path).startsWith("tests/");

/** A test of CTest or Meson is usually named after its file. */
function isAmongPrograms(names: ReadonlySet<string>, path: string): boolean {
  const subjectOf = (name: string): string => name.replaceAll(TEST_AFFIX, "");
  return [...names].some((name) => subjectOf(name) === subjectOf(parse(path).name));
}

/** Whether the read of a file shows that the check compiled or loaded it, and for a test also ran its program. */
async function showsUse(context: Context, path: string, isTest: boolean): Promise<boolean> {
  const { plan, report, known, measurement, loadsWhatItReads } = context;
  const isReported = async (): Promise<boolean> =>
    (await reportedNames(plan.project, path)).some((name) => report.testedPackages.has(name));
  if (measurement?.notLoaded.has(path) === true) return false;
  switch (languageOf(path)) {
    case "javascript":
    case "python":
    case "ruby":
    case "perl":
    case "php":
      // No measured process loaded it, so something else read it, such as an editor.
      if (measurement?.languages.has(languageOf(path)) === true) return false;
      // Linters, type checkers and Jest's index read files that no test loads.
      return loadsWhatItReads || known === "confirmed-before";
    case "go":
      // Go also reads the tests of a package that it only imports.
      return !isTest || isReported();
    case "rust":
      if (!isTest) return true;
      if (!isCargoProgram(plan.project, path)) return isReported();
      return known === "confirmed-before" || report.testedPrograms.has(inPackage(plan.project, path));
    case "c":
      // A build often compiles tests that the command does not run.
      return !isTest || known === "confirmed-before" || isAmongPrograms(report.testedPrograms, path);
    case "jvm":
      // No breakage shows more about a test in another language than Java.
      if (report.testedClasses.size === 0 && (!path.endsWith(".java") || known === "confirmed-before")) return true;
      return !isTest || report.testedClasses.has(parse(path).name);
    default:
      return true;
  }
}

function reasonFor({ reads }: Observation, { requirement, wasRead: isRead, reaction }: Finding): string {
  const { all, none } = namesOf(requirement);
  if (reads !== undefined && !isRead) return `the check ${none}`;
  if (reaction === "unnoticed") return `the check also passes with ${all} broken`;
  if (isRead) return `the check read ${all}, but a scratch copy did not show that it does more than that`;
  return `Cotal could not observe whether the check uses ${all}, even in a scratch copy`;
}

function namesOf(requirement: Requirement): { readonly all: string; readonly none: string } {
  if (requirement.kind === "test") {
    const all = `the changed test ${printable(requirement.files[0] ?? "")}`;
    return { all, none: `never read ${all}` };
  }
  let all = requirement.kind === "code" ? "the changed code" : "the project's tests";
  if (requirement.kind === "package")
    all = `the tests of the changed package ${requirement.directory === "." ? "at the root" : printable(requirement.directory)}`;
  return { all, none: `read none of ${all}` };
}

function describeReads({ plan, reads, measurement }: Context, findings: readonly Finding[]): CheckReads | undefined {
  const filesWith = (wanted: Reaction): string[] =>
    findings.flatMap(({ requirement: { kind, files }, reaction }) =>
      reaction === wanted && (kind === "code" || kind === "test") ? files : [],
    );
  // If the check noticed them, it used them in some form that was built before it started.
  const noticed = new Set(
    findings.some((each) => each.reaction === "noticed" && !each.wasRead) ? filesWith("noticed") : [],
  );
  const wasUsed = (path: string): boolean => noticed.has(path) || measurement?.loaded.has(path) === true;
  const isUnread = (path: string): boolean => reads !== undefined && !reads.files.has(path) && !wasUsed(path);
  const observedBy: CheckReads["observedBy"] = [
    ...(reads === undefined ? [] : ["access-times" as const]),
    ...(findings.some(({ reaction }) => reaction !== undefined) ? ["broken-files" as const] : []),
  ];
  if (observedBy.length === 0 || plan.source.length + plan.tests.length === 0) return undefined;
  const listed = (paths: readonly string[]): CheckReads["unnoticed"] => ({
    count: paths.length,
    paths: paths.slice(0, MAX_LISTED_FILES).map((path) => printable(path, MAX_PATH_CHARACTERS)),
  });
  return {
    observedBy,
    unreadSource: listed(plan.source.filter(isUnread)),
    unreadTests: listed(plan.tests.filter(isUnread)),
    unnoticed: listed(filesWith("unnoticed")),
  };
}
