/**
 * Decides whether a check that succeeded has tested a change.
 *
 * Invariants
 * 1. A requirement is met by a read only if nothing suggests that the file was merely linted, copied or left out.
 * 2. A file that was not read may have come from a cache or an earlier build. So before a requirement counts as missed,
 *    its files are broken in a scratch copy.
 * 3. A reason states only what was observed.
 */
import { parse } from "node:path";
import type { CheckReads } from "../../../../../shared/changes/contract/evidence.ts";
import { printable } from "../../../../../shared/changes/contract/evidence-text.ts";
import type { CheckResult, FullRun, Observation } from "../check.ts";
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
   * What other runs have shown. `tests-fail-without-change`: the changed tests fail on the base commit.
   * `confirmed-before`: this check was confirmed for the change before it was rebased.
   */
  readonly known?: "tests-fail-without-change" | "confirmed-before" | undefined;
};
type Context = ConfirmRequest & Observation & { readonly loadsWhatItReads: boolean };

/** `reaction` is absent if the files were not broken. */
type Finding = {
  readonly requirement: Requirement;
  readonly wasRead: boolean;
  readonly reaction?: Reaction | undefined;
};

const MAX_LISTED_FILES = 20;
const MAX_PATH_CHARACTERS = 200;

/** Adds what the check read to its result, which becomes `unconfirmed` if it missed a requirement. */
export async function confirmChange(request: ConfirmRequest, { run, observation }: CheckResult): Promise<FullRun> {
  const { plan, tools, original, command } = request;
  if (observation === undefined || plan.watch.files.length === 0) return run;
  const runner = findRunner(command, original.path, commandDirectory(tools, original));
  const context = { ...request, ...observation, loadsWhatItReads: runner?.loadsWhatItReads === true };

  const open: Finding[] = [];
  for (const requirement of run.status === "unconfirmed" ? [] : plan.requirements)
    if (!(await isMet(context, requirement))) open.push({ requirement, wasRead: wasRead(context, requirement) });
  // Only so many are tried, and a file that was not read is the greater doubt.
  const findings = await withReactions(
    request,
    open.toSorted((a, b) => Number(a.wasRead) - Number(b.wasRead)),
  );

  const missed = findings.find(({ reaction }) => reaction === "unnoticed") ?? findings.find(isUnsettled);
  const reads = describeReads(context, findings);
  if (missed === undefined) return { ...run, reads };
  const flaky = run.status === "flaky" ? "; it also failed once" : "";
  return { ...run, reads, status: "unconfirmed", reason: `${reasonFor(context, missed)}${flaky}` };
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
  const { plan, reads, known } = context;
  const { kind, files } = requirement;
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
    isGoOrRust(path)
      ? JSON.stringify([languageOf(path), packageOf(project, path), project.inlineTests.has(path)])
      : path;
  return [...new Map(paths.map((path) => [keyOf(path), path])).values()];
}

/** If the scratch copy gave no answer, a read still counts, unless the runner's report or a build condition denies it. */
function isUnsettled({ requirement, wasRead: isRead, reaction }: Finding): boolean {
  return reaction === undefined && (!isRead || requirement.files.every(isGoOrRust));
}

/** Whether the read of a file shows that the check compiled or loaded it, and for a test also ran its program. */
async function showsUse(context: Context, path: string, isTest: boolean): Promise<boolean> {
  const { plan, report, known, loadsWhatItReads } = context;
  const isReported = async (): Promise<boolean> =>
    (await reportedNames(plan.project, path)).some((name) => report.testedPackages.has(name));
  switch (languageOf(path)) {
    case "javascript":
    case "python":
    case "ruby":
    case "php":
      // Linters, type checkers and Jest's index read files that no test loads.
      return loadsWhatItReads || known === "confirmed-before";
    case "go":
      // Go also reads the tests of a package that it only imports.
      return !isTest || isReported();
    case "rust":
      return !isTest || !plan.project.inlineTests.has(path) || isReported();
    case "c":
      return !isTest || report.ranTests || known === "confirmed-before";
    case "jvm":
      return !isTest || report.testedClasses.size === 0 || report.testedClasses.has(parse(path).name);
    default:
      return true;
  }
}

function reasonFor({ reads }: Observation, { requirement, wasRead: isRead, reaction }: Finding): string {
  const { all, none } = namesOf(requirement);
  if (reads !== undefined && !isRead) return `the check ${none}`;
  if (reaction === "unnoticed") return `the check also passes with ${all} broken`;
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

function describeReads({ plan, reads }: Context, findings: readonly Finding[]): CheckReads | undefined {
  const filesWith = (wanted: Reaction): string[] =>
    findings.flatMap(({ requirement: { kind, files }, reaction }) =>
      reaction === wanted && (kind === "code" || kind === "test") ? files : [],
    );
  // If the check noticed them, it used them in some form that was built before it started.
  const noticed = new Set(
    findings.some((each) => each.reaction === "noticed" && !each.wasRead) ? filesWith("noticed") : [],
  );
  const isUnread = (path: string): boolean => reads !== undefined && !reads.files.has(path) && !noticed.has(path);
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
