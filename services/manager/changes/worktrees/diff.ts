/** Commits the work in a worktree, and describes it as a change. */
import { ChangeFinding, type Evidence } from "../../../../shared/changes/contract/evidence.ts";
import {
  type Change,
  type DiffArgs,
  GIT_DIFF,
  type PatchArgs,
  type PatchPart,
} from "../../../../shared/changes/contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Worktrees } from "./worktrees.ts";
import { packObjects } from "./checkouts.ts";
import { commitAsOne, commitStaged, moveOnto, resetTo, stageWork } from "./commit.ts";
import { entryFinder } from "./extra-files.ts";
import { findInChange } from "../evidence/findings.ts";
import { describeEvidence } from "../../../../shared/changes/contract/evidence-text.ts";
import { addPushedWork } from "../forge/pull-request.ts";
import { newestOf } from "../forge/fetch.ts";
import { type Signer, signCommits } from "../landing/signing.ts";
import { testChange } from "../evidence/test-evidence.ts";

/** A list of paths must fit in the result of a goal, and in the arguments of a later step. */
const MAX_PATHS = 1000;
const MAX_PATH_BYTES = 100_000;
const MAX_IGNORED_BYTES = 10_000;
const MAX_FINDING_BYTES = 10_000;
const MAX_MESSAGE_CHARACTERS = 16_384;

/** As JSON, a character takes up to six bytes of a reply. */
const PATCH_CHARACTERS = 40_000;

export async function readPatch(git: Git, repository: string, { change, offset = 0 }: PatchArgs): Promise<PatchPart> {
  const all = await git.run(repository, [...GIT_DIFF, change.base, change.commit, "--"]);
  const limit = offset + PATCH_CHARACTERS;
  if (all.length <= limit) return { text: all === "" ? "" : `${all.slice(offset).toWellFormed()}\n` };
  // Keep both halves of a surrogate pair in one part.
  const next = (all.codePointAt(limit - 1) ?? 0) > 0xffff ? limit - 1 : limit;
  return { text: all.slice(offset, next).toWellFormed(), next };
}

/** Returns as many of the first paths as fit in a result. */
export const fitPaths = (paths: readonly string[], maxBytes = MAX_PATH_BYTES): string[] => fit(paths, maxBytes);

function fit<T>(items: readonly T[], maxBytes: number): T[] {
  let bytes = 0;
  return items.slice(0, MAX_PATHS).filter((item) => (bytes += Buffer.byteLength(JSON.stringify(item))) <= maxBytes);
}

export type DiffRequest = DiffArgs & Pick<Signer, "isolatesAgents" | "signal">;
type Committed = Pick<Change, "base" | "commit"> & { readonly conflicts?: string[] | undefined };

export function diff(worktrees: Worktrees, { path }: WorktreeRecord, request: DiffRequest): Promise<Change> {
  const { git, commands } = worktrees.tools;
  const { check, squash, rebase, reset, persona, signal } = request;
  const command = check === undefined ? undefined : commands.require(check);
  return worktrees.exclusively(path, async () => {
    if (reset !== undefined) await resetTo(worktrees, worktrees.recordAt(path), reset);
    const committed = await commitWork(worktrees, worktrees.recordAt(path), request);
    const { base, commit } = committed;
    const record = worktrees.recordAt(path);
    // What lands must be what was reviewed.
    if (record.sandbox !== undefined) await packObjects(git, record.repository);
    const { change, paths } = await describe(worktrees, record, committed);
    if ([check, squash, rebase, reset, persona, request.via].every((option) => option === undefined)) return change;
    const tests = command && (await testChange(worktrees, record, { base, commit, paths, command, signal }));
    const evidence = await evidenceOf(git, worktrees.recordAt(path), committed, paths, tests);
    if (check !== undefined && tests?.after !== undefined) {
      const { status, counts = tests.before.counts } = tests.after;
      worktrees.records.save(record, { tested: { tree: evidence.tree, check, status, counts } });
    }
    const { tree } = evidence;
    if (tests !== undefined || record.described?.tree !== tree || record.described.base !== base)
      worktrees.records.save(record, { described: { base, tree, lines: describeEvidence(evidence, undefined) } });
    return { ...change, evidence };
  });
}

async function commitWork(worktrees: Worktrees, record: WorktreeRecord, request: DiffRequest): Promise<Committed> {
  const { git } = worktrees.tools;
  const { name, path, repository, branch } = record;
  const { message = `Commit the work in ${name}`, squash = false, rebase = false, signal } = request;
  const tip = (): Promise<string> => git.run(repository, ["rev-parse", "--verify", `refs/heads/${branch}`]);
  const heads = (await Promise.all([tip(), git.commitOf(path, "MERGE_HEAD")])).filter((each) => each !== undefined);
  let base = await baseOf(git, record, heads);
  await stageWork(worktrees, record, base);
  let conflicts: string[] | undefined;
  if (rebase && record.tracksRemote === true && record.published !== undefined) {
    await commitStaged(git, record, { message });
    const added = await addPushedWork(worktrees, record, { base, commit: await tip() });
    if (added !== undefined) ({ base, conflicts } = added);
  }
  const newest = rebase ? await newestOf(worktrees.tools, record) : undefined;
  if (newest !== undefined && (newest !== base || conflicts !== undefined)) {
    await commitStaged(git, record, { message });
    const more = await moveOnto(worktrees, record, { base, commit: await tip() }, newest);
    conflicts = [...new Set([...(conflicts ?? []), ...more])];
    base = newest;
  }
  if (squash) await commitAsOne(worktrees, record, base, { message, signal });
  else if ((await commitStaged(git, record, { message, signal, hooks: true })) && record.sandbox === undefined) {
    const unsigned = await tip();
    // If signing fails, `land` tries again and reports why.
    const signed = await signCommits(git, { ...record, ...request }, base, unsigned).catch(() => unsigned);
    if (signed !== unsigned) await git.run(repository, ["update-ref", `refs/heads/${branch}`, signed, unsigned]);
  }
  return { base, commit: await tip(), conflicts };
}

/** Returns the commit at which the unlanded work begins. `heads` are the parents of the next commit. */
async function baseOf(git: Git, record: WorktreeRecord, heads: readonly string[]): Promise<string> {
  const { repository, branch, target, start, landed } = record;
  const [newest, first] = await Promise.all([git.tipOf(repository, target), git.commitOf(repository, start)]);
  // With several commits, Git finds the newest ancestor of the first that is also an ancestor of one of the others.
  const common = async (commit: string | undefined): Promise<string | undefined> =>
    commit && git.query(repository, ["merge-base", commit, ...heads]);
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
  if (landed !== undefined || !/^\+/m.test(await git.run(repository, ["cherry", merged, kept]))) return merged;
  const problem = `the merge into ${branch} would bring back commits that were removed from ${target}`;
  throw refuse(`${problem}; undo it, and run git rebase --onto ${target} ${kept}`, "rebase instead of merging");
}

async function describe(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { base, commit }: Committed,
): Promise<{ change: Change; paths: string[] }> {
  const { git } = worktrees.tools;
  const { name, run, branch, path, repository } = record;
  const counts = { added: 0, removed: 0 };
  const paths: string[] = [];
  const [entries, behind, allIgnored] = await Promise.all([
    git.list(repository, ["diff-tree", "-r", "-z", "--numstat", base, commit]),
    worktrees.countBehind(record, commit),
    git.ignored(path),
  ]);
  for (const entry of entries) {
    // The counts of a binary file are `-`.
    const [added, removed, ...file] = entry.split("\t");
    counts.added += Number(added) || 0;
    counts.removed += Number(removed) || 0;
    paths.push(file.join("\t"));
  }
  const files = fitPaths(paths);
  const findPrepared = entryFinder([...(record.prepared ?? []), ...(record.copied ?? [])]);
  const ignored = fitPaths(
    allIgnored.filter((entry) => findPrepared(entry) === undefined),
    MAX_IGNORED_BYTES,
  );
  const change = { worktree: name, run, base, commit, branch, files, moreFiles: paths.length - files.length };
  return { change: { ...change, ...(ignored.length > 0 && { ignored }), ...counts, behind }, paths };
}

async function evidenceOf(
  git: Git,
  record: WorktreeRecord,
  committed: Committed,
  paths: readonly string[],
  tests: Evidence["tests"],
): Promise<Evidence> {
  const { repository, nested = [], leftOut = [], setup = [], refused } = record;
  const { base, commit, conflicts } = committed;
  const [found, subjects, tree, message] = await Promise.all([
    findInChange(git, record, committed, tests?.command),
    git.list(repository, ["log", "-z", "--no-show-signature", "--no-merges", "-10", "--format=%s", base, "--"]),
    git.treeOf(repository, commit),
    base === commit ? undefined : git.messages(repository, "-1", commit),
  ]);
  const all: Evidence["findings"] = [
    ...found,
    ...nested.flatMap((path) =>
      paths.some((each) => each.startsWith(path)) ? { kind: "nested-repository" as const, path } : [],
    ),
    ...leftOut.map((path) => ({ kind: "left-out" as const, path })),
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
