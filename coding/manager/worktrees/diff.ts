/**
 * The step `cotal.diff`: commits the work in a worktree, and describes it as a change. `diff` shows the sequence, in
 * which each option turns on one function. `Worktrees.use` has created and prepared the worktree before.
 */
import { relative } from "node:path";
import { ChangeFinding, type Evidence, type TestEvidence } from "../../contract/evidence.ts";
import { type Change, type DiffArgs, GIT_DIFF, type PatchArgs, type PatchPart } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import type { Git } from "../processes/git.ts";
import { type Producer, readTextRange } from "../processes/stream-text.ts";
import type { WorktreeRecord } from "./records.ts";
import { type Worktrees, targetTip } from "./worktrees.ts";
import { commitFiles } from "./add-files.ts";
import { commandDirectory, packObjects } from "./checkouts.ts";
import { commitAsOne, commitStaged, mergeHeadOf, moveOnto, resetTo } from "./commit.ts";
import { takeSaved } from "./saved-edits.ts";
import { stageWork } from "./stage.ts";
import { listIgnored, preparedFinder } from "./extra-files.ts";
import { findNotCopied } from "./not-copied.ts";
import { findAlsoInCi } from "../evidence/ci/also-in-ci.ts";
import { hasPassed } from "../evidence/check.ts";
import { findInChange } from "../evidence/findings.ts";
import { describeEvidence } from "../../contract/evidence-text.ts";
import { addPushedWork } from "../forge/pull-request.ts";
import { readDestination, takeOverPullRequest } from "../forge/published.ts";
import { newestOf } from "../forge/fetch.ts";
import { type Signer, signCommits } from "../landing/signing.ts";
import { storeBuild } from "../setup/prepare.ts";
import { testChange } from "../evidence/test-evidence.ts";
import { importCommit, syncBranch } from "../isolation/transfer.ts";

/** A list of paths must fit in the result of a goal, and in the arguments of a later step. */
const MAX_PATHS = 1000;
const MAX_PATH_BYTES = 100_000;
const MAX_IGNORED_BYTES = 10_000;
const MAX_FINDING_BYTES = 10_000;
const MAX_MESSAGE_CHARACTERS = 16_384;
const RECENT_SUBJECTS = 10;

/** As JSON, a character takes up to six bytes of a reply. */
export const PATCH_CHARACTERS = 40_000;

export async function readPatch(git: Git, repository: string, { change, offset = 0 }: PatchArgs): Promise<PatchPart> {
  const patch: Producer = (stream) => git.run(repository, [...GIT_DIFF, change.base, change.commit, "--"], stream);
  // The last line break never gets a part of its own, so it takes two more characters to show that there is another.
  const text = await readTextRange(patch, offset, offset + PATCH_CHARACTERS + 2);
  if (text.length <= PATCH_CHARACTERS + 1) return { text: text.toWellFormed() };
  // Keep both halves of a surrogate pair in one part.
  const length = (text.codePointAt(PATCH_CHARACTERS - 1) ?? 0) > 0xffff ? PATCH_CHARACTERS - 1 : PATCH_CHARACTERS;
  return { text: text.slice(0, length).toWellFormed(), next: offset + length };
}

/** Returns as many of the first paths as fit in a result. */
export const fitPaths = (paths: readonly string[], maxBytes = MAX_PATH_BYTES): string[] => fit(paths, maxBytes);

function fit<T>(items: readonly T[], maxBytes: number): T[] {
  let bytes = 0;
  return items.slice(0, MAX_PATHS).filter((item) => (bytes += Buffer.byteLength(JSON.stringify(item))) <= maxBytes);
}

export type DiffRequest = DiffArgs & Pick<Signer, "isolatesAgents" | "signal">;
type Committed = Pick<Change, "base" | "commit"> & { readonly conflicts?: string[] | undefined };

/** Where the work begins, and the paths that conflicted when it was moved there. */
type Start = Pick<Committed, "base" | "conflicts">;
/** `paths` are all changed paths, of which `change` may have only the first. */
type Described = { readonly change: Change; readonly paths: string[] };
type Tests = Evidence["tests"];

export function diff(worktrees: Worktrees, { path }: WorktreeRecord, request: DiffRequest): Promise<Change> {
  const { git, commands } = worktrees.tools;
  const command = request.check === undefined ? undefined : commands.require(request.check);
  // Each step may change the record.
  const record = (): WorktreeRecord => worktrees.recordAt(path);
  return worktrees.exclusively(path, async () => {
    const reset = request.reset ?? request.review;
    if (reset !== undefined) await resetTo(worktrees, record(), reset);
    if (request.reset !== undefined && request.takeOverPullRequest === true)
      await takeOverPullRequest(worktrees, record(), request.reset, request.signal);
    // This notices if the pull request has a new base.
    if (request.rebase === true && record().published?.number !== undefined)
      await readDestination(worktrees, record(), request.signal);
    const committed =
      record().isForReview === true
        ? { base: record().start, commit: await branchTip(worktrees, record()) }
        : await commitAll(worktrees, record, request);
    const described = await describe(worktrees, record(), committed);
    if (!wantsEvidence(request)) return described.change;

    const tests = command && (await testWork(worktrees, record(), described, command, request));
    const evidence = await evidenceOf(git, record(), committed, described.paths, tests);
    recordEvidence(worktrees, record(), committed.base, evidence, request.check);
    return { ...described.change, ...takeSaved(worktrees, record()), evidence };
  });
}

async function commitAll(worktrees: Worktrees, record: () => WorktreeRecord, request: DiffRequest): Promise<Committed> {
  if (request.files !== undefined) await commitFiles(worktrees.tools.git, record().path, request.files);
  const staged = await stageAll(worktrees, record());
  const start = request.rebase === true ? await rebaseWork(worktrees, record(), staged, request) : staged;
  return commitWork(worktrees, record(), start, request);
}

function wantsEvidence({ check, squash, rebase, reset, persona, via, review, files }: DiffRequest): boolean {
  return [check, squash, rebase, reset, persona, via, review, files].some((option) => option !== undefined);
}

/** The repository has the commit afterwards, even if the worktree is a clone. */
async function branchTip(worktrees: Worktrees, { repository, path, branch }: WorktreeRecord): Promise<string> {
  await syncBranch(worktrees, path);
  return worktrees.tools.git.run(repository, ["rev-parse", "--verify", `refs/heads/${branch}`]);
}

const messageOf = ({ name }: WorktreeRecord, { message }: DiffRequest): string =>
  message ?? `Commit the work in ${name}`;

/** Finds where the unlanded work begins, and stages it. */
async function stageAll(worktrees: Worktrees, record: WorktreeRecord): Promise<Start> {
  const { git } = worktrees.tools;
  const [tip, merging] = await Promise.all([branchTip(worktrees, record), mergeHeadOf(git, record.path)]);
  if (merging !== undefined) await importCommit(worktrees.tools, record, merging, tip);
  const base = await baseOf(git, record, merging === undefined ? [tip] : [tip, merging]);
  await stageWork(worktrees, record, base);
  return { base };
}

/** Adds what others pushed to the pull request, if there is one, and moves the work onto the target's newest commit. */
async function rebaseWork(
  worktrees: Worktrees,
  record: WorktreeRecord,
  staged: Start,
  request: DiffRequest,
): Promise<Start> {
  const { git } = worktrees.tools;
  const commitSoFar = async (): Promise<string> => {
    await commitStaged(git, record, { message: messageOf(record, request) });
    return branchTip(worktrees, record);
  };
  const isPublished = record.tracksRemote === true && record.published !== undefined;
  const pushed = isPublished
    ? await addPushedWork(worktrees, record, { base: staged.base, commit: await commitSoFar() })
    : undefined;
  const { base, conflicts = [] } = pushed ?? staged;

  const newest = await newestOf(worktrees.tools, record);
  if (newest === undefined || (newest === base && pushed === undefined)) return pushed ?? staged;
  const moreConflicts = await moveOnto(worktrees, record, { base, commit: await commitSoFar() }, newest);
  return { base: newest, conflicts: [...new Set([...conflicts, ...moreConflicts])] };
}

/** Commits the staged work through the repository's hooks. */
async function commitWork(
  worktrees: Worktrees,
  record: WorktreeRecord,
  start: Start,
  request: DiffRequest,
): Promise<Committed> {
  const { git } = worktrees.tools;
  const options = { message: messageOf(record, request), signal: request.signal };
  if (request.squash === true) await commitAsOne(worktrees, record, start.base, options);
  else {
    const hasCommitted = await commitStaged(git, record, { ...options, hooks: true });
    if (hasCommitted && record.sandbox === undefined) await signBranch(worktrees, record, start.base, request);
  }
  const commit = await branchTip(worktrees, record);
  // What lands must be what was reviewed, and a sandbox cannot change a pack.
  if (record.sandbox !== undefined) await packObjects(git, record.repository);
  return { ...start, commit };
}

async function signBranch(
  worktrees: Worktrees,
  record: WorktreeRecord,
  base: string,
  request: DiffRequest,
): Promise<void> {
  const { git } = worktrees.tools;
  const { repository, branch } = record;
  const unsigned = await branchTip(worktrees, record);
  // If signing fails, `land` tries again and reports why.
  const signed = await signCommits(git, { ...record, ...request }, base, unsigned).catch(() => unsigned);
  if (signed !== unsigned) await git.run(repository, ["update-ref", `refs/heads/${branch}`, signed, unsigned]);
}

async function testWork(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { change: { base, commit }, paths }: Described,
  command: TeamCommand,
  { signal, check }: DiffRequest,
): Promise<Tests> {
  const tests = await testChange(worktrees, record, { base, commit, paths, command, signal });
  // A command that was stopped may have left half a file.
  const hasFinished = tests.before.status === "passed" || tests.before.exitCode !== undefined;
  if (paths.length === 0 && hasFinished && !worktrees.hasAgent(record.path))
    await storeBuild(worktrees.tools, worktrees.recordAt(record.path), { signal });
  const notCopied = hasPassed(tests.before) ? undefined : await findNotCopied(worktrees.tools.git, record);
  if (tests.after === undefined || check === undefined) return { ...tests, notCopied };
  return { ...tests, notCopied, alsoInCi: await notRunOfCi(worktrees, worktrees.recordAt(record.path), commit, check) };
}

/** Records that `check` has run, because a quick check may run what a later check of the same files leaves out. */
async function notRunOfCi(
  { tools, records }: Worktrees,
  record: WorktreeRecord,
  commit: string,
  check: string,
): Promise<TestEvidence["alsoInCi"]> {
  const { git, commands } = tools;
  const { repository, path, checks } = record;
  const tree = await git.treeOf(repository, commit);
  const names = [...new Set([check, ...(checks?.tree === tree ? checks.names : [])])];
  records.save(record, { checks: { tree, names } });
  const directory = relative(path, commandDirectory(tools, record)) || ".";
  return findAlsoInCi(
    { git, repository, commit },
    names.flatMap((name) => commands.find(name) ?? []),
    directory,
  );
}

/** Stores what landing compares its own test run with, and what a pull request quotes. */
function recordEvidence(
  { records }: Worktrees,
  record: WorktreeRecord,
  base: string,
  evidence: Evidence,
  check: string | undefined,
): void {
  const { tree, tests } = evidence;
  if (check !== undefined && tests?.after !== undefined) {
    const { status, counts = tests.before.counts } = tests.after;
    const byName = tests.byName && { result: tests.byName.result, noLongerRun: tests.byName.noLongerRun };
    records.save(record, { tested: { tree, check, status, counts, byName } });
  }
  const isDescribed = record.described?.tree === tree && record.described.base === base;
  if (tests !== undefined || !isDescribed)
    records.save(record, { described: { base, tree, lines: describeEvidence(evidence, undefined) } });
}

/** Returns the commit at which the unlanded work begins. `heads` are the parents of the next commit. */
export async function baseOf(git: Git, record: WorktreeRecord, heads: readonly string[]): Promise<string> {
  const { repository, branch, target, start, landed } = record;
  const newest = await targetTip(git, record);
  const first = newest === start ? start : await git.commitOf(repository, start);
  const common = async (commit: string | undefined): Promise<string | undefined> =>
    commit === undefined || heads.includes(commit) ? commit : git.mergeBase(repository, commit, ...heads);
  const merged = await common(newest);
  const kept = first === newest ? merged : await common(first);
  const refuse = (problem: string, next: string): Error => notExecuted(ErrorCode.FailedPrecondition, problem, next);
  if (merged === undefined || kept === undefined) {
    const base = merged ?? kept;
    if (base !== undefined) return base;
    throw refuse(`the branch ${branch} has no commit in common with ${target ?? start}`, "rebase it");
  }
  // That leaves out what the worktree merged from the target, and what has landed or was there from the start.
  if (merged === kept || (await git.isAncestor(repository, merged, kept))) return kept;
  if (landed !== undefined || !(await lacksChangesOf(git, repository, merged, kept))) return merged;
  const problem = `the merge into ${branch} would bring back commits that were removed from ${target}`;
  throw refuse(`${problem}; undo it, and run git rebase --onto ${target} ${kept}`, "rebase instead of merging");
}

/** Whether `other` has a commit whose change is not in the history of `commit`, even as a rebased copy. */
async function lacksChangesOf(git: Git, repository: string, commit: string, other: string): Promise<boolean> {
  const selection = ["--cherry-pick", "--right-only", "--no-merges", `${commit}...${other}`];
  return (await git.commits(repository, ...selection)).length > 0;
}

async function describe(worktrees: Worktrees, record: WorktreeRecord, { base, commit }: Committed): Promise<Described> {
  const { git } = worktrees.tools;
  const { name, run, branch, path, repository } = record;
  const [changed, behind, allIgnored] = await Promise.all([
    git.lineCounts(repository, base, commit),
    worktrees.countBehind(record, commit),
    listIgnored(git, path),
  ]);
  const counts = {
    added: changed.reduce((sum, { added }) => sum + added, 0),
    removed: changed.reduce((sum, { removed }) => sum + removed, 0),
  };
  const paths = changed.map((file) => file.path);
  const files = fitPaths(paths);
  const pullRequest = record.published?.url;
  const target = record.isForReview === true ? undefined : record.target;
  const findPrepared = preparedFinder(record);
  const ignored = fitPaths(
    allIgnored.filter((entry) => findPrepared(entry) === undefined),
    MAX_IGNORED_BYTES,
  );
  const change = { worktree: name, run, base, commit, branch, files, moreFiles: paths.length - files.length };
  return {
    change: {
      ...change,
      ...(ignored.length > 0 && { ignored }),
      ...counts,
      behind,
      ...(target && { target }),
      ...(pullRequest && { pullRequest }),
    },
    paths,
  };
}

async function evidenceOf(
  git: Git,
  record: WorktreeRecord,
  committed: Committed,
  paths: readonly string[],
  tests: Tests,
): Promise<Evidence> {
  const { repository, nested = [], leftOut = [], setup = [], refused } = record;
  const { base, commit, conflicts } = committed;
  const [found, subjects, tree, message] = await Promise.all([
    findInChange(git, record, committed, tests?.command),
    git.subjects(repository, base, RECENT_SUBJECTS),
    git.treeOf(repository, commit),
    base === commit ? undefined : git.messageOf(repository, commit),
  ]);
  const all: Evidence["findings"] = [
    ...found,
    ...nested.flatMap((path) =>
      paths.some((each) => each.startsWith(path)) ? { kind: "nested-repository" as const, path } : [],
    ),
    // A review has exactly the commits that it was given.
    ...(record.isForReview === true ? [] : leftOut).map((path) => ({ kind: "left-out" as const, path })),
  ];
  // The most serious kinds come first, so that they always fit.
  const kinds = ChangeFinding.shape.kind.options;
  const findings = fit(
    all.toSorted((a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind)),
    MAX_FINDING_BYTES,
  );
  return {
    tree,
    message: message && keepStart(message, MAX_MESSAGE_CHARACTERS),
    recentSubjects: subjects.map((subject) => keepStart(subject, 200)),
    setup,
    tests,
    refusal: refused?.commit === commit ? refused.refusal : undefined,
    conflicts: conflicts && fitPaths(conflicts, MAX_IGNORED_BYTES),
    findings,
    moreFindings: all.length - findings.length,
  };
}
