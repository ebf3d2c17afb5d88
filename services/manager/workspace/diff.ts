/** Commits the work in a worktree, and describes it as a change. */
import { type Change, GIT_DIFF, type PatchArgs, type PatchPart } from "../../../shared/agents/contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Git } from "./git.ts";
import type { WorktreeRecord } from "./worktree-records.ts";
import type { Worktrees } from "./worktrees.ts";
import { packObjects } from "./checkouts.ts";

/** A list of paths must fit in the result of a goal, and in the arguments of a later step. */
const MAX_PATHS = 1000;
const MAX_PATH_BYTES = 100_000;
const MAX_IGNORED_BYTES = 10_000;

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
export function fitPaths(paths: readonly string[], maxBytes = MAX_PATH_BYTES): string[] {
  let bytes = 0;
  return paths.slice(0, MAX_PATHS).filter((path) => (bytes += Buffer.byteLength(JSON.stringify(path))) <= maxBytes);
}

export async function diff(
  worktrees: Worktrees,
  record: WorktreeRecord,
  message: string | undefined,
  signal: AbortSignal,
): Promise<Change> {
  const { git } = worktrees.tools;
  const { name, run, branch, path, target, start } = record;
  const commit = await worktrees.exclusively(path, async () => {
    await commitAll(git, record, message ?? `Commit the work in ${name}`, signal);
    const tip = await git.run(path, ["rev-parse", "--verify", `refs/heads/${branch}`]);
    // What lands must be what was reviewed.
    if (record.sandbox !== undefined) await packObjects(git, record.repository);
    return tip;
  });
  // With three commits, Git finds the newest ancestor of the first that is also an ancestor of one of the others.
  // That leaves out what the worktree merged from the target, and what has landed or was there from the start.
  const others = await Promise.all([git.tipOf(path, target), git.commitOf(path, start)]);
  const base = await git.query(path, ["merge-base", commit, ...others.filter((each) => each !== undefined)]);
  if (base === undefined) {
    const problem = `the branch ${branch} has no commit in common with ${target ?? start}`;
    throw notExecuted(ErrorCode.FailedPrecondition, problem, "rebase it");
  }
  const change = { added: 0, removed: 0, paths: [] as string[] };
  for (const entry of await git.list(path, ["diff-tree", "-r", "-z", "--numstat", base, commit])) {
    // The counts of a binary file are `-`.
    const [added, removed, ...file] = entry.split("\t");
    change.added += Number(added) || 0;
    change.removed += Number(removed) || 0;
    change.paths.push(file.join("\t"));
  }
  const { added, removed, paths } = change;
  const files = fitPaths(paths);
  const [behind, allIgnored] = await Promise.all([worktrees.countBehind(record, commit), git.ignored(path)]);
  const prepared = new Set(record.prepared);
  const ignored = fitPaths(
    allIgnored.filter((entry) => !prepared.has(entry)),
    MAX_IGNORED_BYTES,
  );
  return {
    worktree: name,
    run,
    base,
    commit,
    branch,
    files,
    moreFiles: paths.length - files.length,
    ...(ignored.length > 0 && { ignored }),
    added,
    removed,
    behind,
  };
}

async function commitAll(
  git: Git,
  { path, branch }: WorktreeRecord,
  message: string,
  signal: AbortSignal,
): Promise<void> {
  const refuse = (problem: string, next: string): never => {
    throw notExecuted(ErrorCode.FailedPrecondition, `cannot commit in ${path}: ${problem}`, next);
  };
  if ((await git.currentBranch(path)) !== branch)
    refuse(`it is not on its branch ${branch}`, "finish any rebase there, and switch back to that branch");
  const status = await git.list(path, ["status", "--porcelain=v2", "-z", "--no-renames", "--untracked-files=normal"]);
  if (status.some((entry) => entry.startsWith("u ")))
    refuse("it has unresolved conflicts", "resolve them, and mark the files with git add");
  if (status.some((entry) => /^1 .. S.(?:M|.U)/.test(entry)))
    refuse("a submodule has uncommitted changes", "commit or discard them in the submodule");
  if (status.length > 0) await git.run(path, ["add", "--all"]);
  const isStaged =
    status.length > 0 && (await git.query(path, ["diff-index", "--cached", "--quiet", "HEAD"])) === undefined;
  if (!isStaged && (await git.commitOf(path, "MERGE_HEAD")) === undefined) return;
  await git.run(path, ["commit", "--quiet", "--file", "-"], {
    hooks: true,
    settings: await git.identity(path),
    input: message,
    signal,
    next: "the work is still in the worktree; fix what Git or its hook reports, and repeat the step",
  });
}
