/**
 * Finds the commits that `cotal review` compares in the user's repository.
 *
 * Invariant: no file, index entry or ref of the checkout changes. Uncommitted work becomes a commit that nothing refers to.
 */
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { queryGit, runGit, whyGitRefuses } from "../../../cli/core/git.ts";

export type Commits = {
  readonly base: string;
  readonly commit: string;
  /** Such as `feature-x and your uncommitted work`, and `origin/main`. */
  readonly name: string;
  readonly baseName: string;
  /** Whether `commit` is the checked-out one, so that a task would start from it. */
  readonly isHead: boolean;
  /** A remote's branch that has more of the change's commits than the base that the user named, such as `origin/main`. */
  readonly newerBaseName: string | undefined;
  /** Submodules whose own uncommitted changes are not in `commit`. */
  readonly dirtySubmodules: readonly string[];
};

const USUAL_BASES = ["main", "master", "trunk", "develop"];
const REMOTES = ["upstream", "origin"];
const IDENTITY = { GIT_AUTHOR_NAME: "Cotal", GIT_AUTHOR_EMAIL: "agent@cotal.invalid" };
const COMMITTER = { GIT_COMMITTER_NAME: "Cotal", GIT_COMMITTER_EMAIL: "agent@cotal.invalid" };
/** A line of `git ls-files --stage` for a submodule, such as `160000 HASH 0\tvendor/lib`. */
const SUBMODULE_ENTRY = /^160000 \S+ \d\t(.+)$/s;

/** The exit code of `git merge-base` for commits without a common ancestor. */
const NO_COMMON_COMMIT = 1;

const refusal = (problem: string, next: string): Error => notExecuted(ErrorCode.FailedPrecondition, problem, next);

const commitOf = (cwd: string, revision: string): string | undefined =>
  queryGit(cwd, "rev-parse", "--verify", "--quiet", "--end-of-options", `${revision}^{commit}`);
const isAncestor = (cwd: string, ancestor: string, commit: string): boolean =>
  queryGit(cwd, "merge-base", "--is-ancestor", ancestor, commit) !== undefined;

export function requireRepository(directory: string): void {
  if (commitOf(directory, "HEAD") !== undefined) return;
  const reason = whyGitRefuses(directory);
  const problem = `cannot review in ${resolve(directory)}: ${reason ?? "git finds no repository with a commit there"}`;
  throw refusal(
    problem,
    reason === undefined ? "run cotal review in a clone of the repository" : "fix that, and try again",
  );
}

/** Returns the checkout that the user is in, which may be another Git worktree than the project's, or else the project. */
export function checkoutOf(project: string): string {
  const repositoryOf = (directory: string): string | undefined => {
    const common = queryGit(directory, "rev-parse", "--git-common-dir");
    return common && realpathSync(resolve(directory, common));
  };
  const own = repositoryOf(".");
  if (own === undefined) return project;
  if (own === repositoryOf(project)) return resolve(".");
  throw refusal(`this space's agents work in ${project}, which is another repository`, "omit --space, or review there");
}

/** Without `branch`, it is the checked-out commit with all uncommitted work outside the directory `state`. */
export function findCommits(
  directory: string,
  wanted: { branch?: string | undefined; base?: string | undefined; state?: string },
): Commits {
  requireRepository(directory);
  const { branch } = wanted;
  const head = commitOf(directory, "HEAD") ?? "";
  const tip = branch === undefined ? head : requireCommit(directory, branch);
  const tipName = branch ?? (queryGit(directory, "branch", "--show-current") || "HEAD");
  const { base, baseName } =
    wanted.base === undefined ? usualBase(directory, tipName, tip) : givenBase(directory, wanted.base, tip);
  const commit = branch === undefined ? commitUncommitted(directory, head, wanted.state) : tip;
  const name = commit === tip ? tipName : `${tipName} and your uncommitted work`;

  if (queryGit(directory, "diff-tree", "--quiet", base, commit) !== undefined) {
    const next = "name the commit to compare with, as in --base HEAD~1";
    throw refusal(`there is nothing to review: ${name} has no changes since ${baseName}`, next);
  }
  const dirtySubmodules = branch === undefined ? findDirtySubmodules(directory) : [];
  const newerBaseName = wanted.base === undefined ? undefined : findNewerBase(directory, { base, baseName }, tip);
  return { base, commit, name, baseName, isHead: commit === head, newerBaseName, dirtySubmodules };
}

/** As for `git switch`, a name can be that of a branch which only a remote has. */
function requireCommit(directory: string, name: string): string {
  const names = [name, ...REMOTES.map((remote) => `refs/remotes/${remote}/${name}`)];
  const [commit] = names.flatMap((each) => commitOf(directory, each) ?? []);
  if (commit !== undefined) return commit;
  const next = /^#?\d+$/.test(name)
    ? `for a pull request, use --pr ${name.replace("#", "")}`
    : "check it, or run git fetch";
  throw refusal(`no branch or commit is named ${name}`, next);
}

type Base = Pick<Commits, "base" | "baseName">;

function givenBase(directory: string, baseName: string, tip: string): Base {
  const base = queryGit(directory, "merge-base", requireCommit(directory, baseName), tip);
  if (base !== undefined) return { base, baseName };
  throw refusal(
    `the change has no commit in common with ${baseName}`,
    "if this clone is shallow, run git fetch --unshallow",
  );
}

/** Against a local branch that is behind its remote, the change includes other people's commits. */
function findNewerBase(directory: string, { base, baseName }: Base, tip: string): string | undefined {
  if (commitOf(directory, `refs/heads/${baseName}`) === undefined) return undefined;
  const upstream = queryGit(directory, "rev-parse", "--abbrev-ref", `${baseName}@{upstream}`);
  const names = [...(upstream === undefined ? [] : [upstream]), ...REMOTES.map((remote) => `${remote}/${baseName}`)];
  return names.find((name) => {
    const common = queryGit(directory, "merge-base", name, tip);
    return common !== undefined && common !== base && isAncestor(directory, base, common);
  });
}

/** The default branch may be further ahead here or on a remote. The newest common commit leaves out others' work. */
function usualBase(directory: string, tipName: string, tip: string): Base {
  const ofRemotes = REMOTES.flatMap(
    (remote) =>
      queryGit(directory, "symbolic-ref", "--short", `refs/remotes/${remote}/HEAD`)?.slice(remote.length + 1) ?? [],
  );
  for (const branch of new Set([...ofRemotes, ...USUAL_BASES])) {
    const onRemotes = REMOTES.map((remote) => `${remote}/${branch}`).filter((name) => commitOf(directory, name));
    // On the default branch itself, the commits that have not been pushed are the change.
    const names = branch === tipName && onRemotes.length > 0 ? onRemotes : [...onRemotes, branch];
    const bases = names.flatMap((baseName) => {
      const base = queryGit(directory, "merge-base", baseName, tip);
      return base === undefined ? [] : { base, baseName };
    });
    const newest =
      bases.find(({ base }) => bases.every((other) => isAncestor(directory, other.base, base))) ?? bases[0];
    if (newest !== undefined) return newest;
  }
  const next = "name it with --base; if this clone is shallow, first run git fetch --unshallow";
  throw refusal(`cannot tell which branch ${tipName} started from`, next);
}

/** Returns `head` if nothing is uncommitted. Files that Git ignores are left out, as they would be from a commit. */
function commitUncommitted(directory: string, head: string, state: string | undefined): string {
  const temporary = mkdtempSync(join(tmpdir(), "cotal-review-"));
  const env = { GIT_INDEX_FILE: join(temporary, "index"), ...IDENTITY, ...COMMITTER };
  const git = (...args: string[]): string => {
    const { status, stdout, stderr } = runGit(directory, args, { env });
    if (status === 0) return stdout.trim();
    throw refusal(`cannot read your uncommitted work: ${stderr.trim()}`, "fix that, or commit it and name the branch");
  };
  try {
    const index = resolve(directory, queryGit(directory, "rev-parse", "--git-path", "index") ?? "");
    // Git compares a file's time with that of the index, to notice an edit that kept the file's size.
    if (existsSync(index)) cpSync(index, env.GIT_INDEX_FILE, { preserveTimestamps: true });
    git("add", "--all", "--", ":/", ...exclusionOf(directory, state));
    const tree = git("write-tree");
    return tree === git("rev-parse", `${head}^{tree}`)
      ? head
      : git("commit-tree", "-p", head, "-m", "Uncommitted work", tree);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}

/** The state directory has the space's keys, and may be in the repository without being ignored, as in a CI job. */
function exclusionOf(directory: string, state: string | undefined): string[] {
  const root = queryGit(directory, "rev-parse", "--show-toplevel");
  if (root === undefined || state === undefined || !existsSync(state) || !isWithin(root, realpathSync(state)))
    return [];
  const path = relative(root, realpathSync(state));
  // Git refuses a path that it ignores, even to exclude it.
  return queryGit(root, "check-ignore", "--quiet", "--", path) === undefined ? [`:(top,exclude,literal)${path}`] : [];
}

function findDirtySubmodules(directory: string): string[] {
  const root = queryGit(directory, "rev-parse", "--show-toplevel") ?? directory;
  if (!existsSync(join(root, ".gitmodules"))) return [];
  const entries = (queryGit(root, "ls-files", "-z", "--stage") ?? "").split("\0");
  const paths = entries.flatMap((entry) => SUBMODULE_ENTRY.exec(entry)?.[1] ?? []);
  return paths.filter(
    (path) => existsSync(join(root, path, ".git")) && queryGit(join(root, path), "status", "--porcelain"),
  );
}

/** Whether the checkout is at or after one of the commits between `base` and `commit`. */
export function hasCheckedOut(directory: string, { base, commit }: Pick<Commits, "base" | "commit">): boolean {
  const { status, stdout, stderr } = runGit(directory, ["merge-base", "HEAD", commit]);
  if (status === NO_COMMON_COMMIT) return false;
  if (status === 0) return !isAncestor(directory, stdout.trim(), base);
  // The caller runs the checkout's commands if the answer is no, so a failure of Git must not count as no.
  throw refusal(`cannot compare your checkout with ${commit}: ${stderr.trim()}`, "fix that, and try again");
}
