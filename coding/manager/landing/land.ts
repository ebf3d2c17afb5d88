/**
 * Lands a change on the branch that its worktree started from, the target.
 *
 * Invariants
 * 1. Only the commits from `base` to `commit` land, whatever has happened in the worktree since.
 * 2. The target only moves forward, in one step, to a commit that is first stored in the worktree's record. A repeated
 *    attempt that finds this commit on the target lands nothing.
 * 3. With a `check`, only files that have passed it land. A rebase and a check happen in a temporary worktree.
 * 4. With `COTAL_MANAGER_REPOSITORY`, the target is the remote's branch, so commits of the local one are never pushed.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pause } from "../../../shared/core/async/wait.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { LandArgs, LandResult } from "../../contract/workspace.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { fitPaths } from "../worktrees/diff.ts";
import { type Git, GitError, unlessGitFails, withWorktreeList } from "../processes/git.ts";
import { checkRebased, hasPassedBefore } from "./check-rebased.ts";
import { findCheckoutNeeds } from "./checkout-needs.ts";
import { signCommits } from "./signing.ts";
import { openPullRequest } from "../forge/pull-request.ts";
import { pushTarget } from "../forge/push.ts";
import type { Landing, WorktreeRecord } from "../worktrees/records.ts";
import { withTemporaryCheckout } from "../worktrees/temporary.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import type { Job } from "../jobs.ts";
import { importCommit } from "../isolation/transfer.ts";

/** How often landing starts again because something else moved the target meanwhile. */
const MAX_ATTEMPTS = 5;
/** An editor that refreshes its Git status locks the checkout's index for a moment. */
const LOCK_RETRY = { attempts: 10, delayMs: 200 };
/** Git's reasons for not moving a branch, such as "Your local changes … would be overwritten by merge". */
const OVERWRITES_WORK = /would be (?:overwritten|removed)|would lose untracked/;
/** Such as "You have not concluded your merge". */
const OPERATION_UNFINISHED = /not concluded|unmerged files|refusing to fetch into/;
/** Such a message lists each path on a line that starts with a tab. */
const LISTED_PATH = /(?<=^\t).+/gm;
const REBASE_SETTINGS = ["rebase.updateRefs=false", "rebase.autoSquash=false", "rerere.enabled=false"];

export type LandRequest = LandArgs &
  Pick<Job, "beforeWrite"> & {
    readonly signal: AbortSignal;
    /** The manager's instance id. */
    readonly manager: string;
    /** Whether agents have their own OS users. */
    readonly isolatesAgents: boolean;
  };
type Target = { readonly repository: string; readonly target: string };
type Candidate = Pick<Landing, "as" | "tests">;

const oneAtATime = createKeyedQueue();

const notLanded = (reason: LandResult["reason"], detail: string, paths?: readonly string[]): LandResult => {
  const conflicts = paths && fitPaths(paths);
  const omitted = (paths?.length ?? 0) - (conflicts?.length ?? 0);
  return {
    landed: false,
    reason,
    detail: omitted > 0 ? `${detail} (${omitted} paths are not listed)` : detail,
    conflicts,
  };
};

export async function land(worktrees: Worktrees, record: WorktreeRecord, request: LandRequest): Promise<LandResult> {
  const { commands } = worktrees.tools;
  const git = worktrees.tools.git.forShell(record.shell);
  const { repository, target } = record;
  const { change, check, via } = request;
  if (check !== undefined && via === "pr")
    throw badRequest("a pull request is not rebased, so check would never run", "omit check or via");
  if (request.allowOldFailures === true && check === undefined)
    throw badRequest("allowOldFailures is set, but no tests would run", "add check");
  if (request.pullRequest !== undefined && via !== "pr")
    throw badRequest("pullRequest is set, but the change would land directly", 'add via: "pr"');
  if (request.target !== undefined && request.target !== target)
    throw badRequest(`the change would land on ${target}, and not on ${request.target}`, "start the task again");
  if (check !== undefined) commands.require(check);
  if (!(await git.isAncestor(repository, change.base, change.commit)))
    throw badRequest("the change's base is not an ancestor of its commit", "pass the result of diff unchanged");
  if (await hasSameFiles(git, repository, change.base, change.commit))
    return notLanded("no-changes", "the change is empty");
  if (target === undefined) return notLanded("no-base", "the worktree started from a detached HEAD, not from a branch");
  if (via === "pr") {
    const makeCommit = (parents?: string[]): Promise<string> => commitToPush(git, record, request, parents);
    return oneAtATime(record.path, () => openPullRequest(worktrees, { ...record, target }, request, makeCommit));
  }
  const result = await oneAtATime(`${repository}\0${target}`, () => landOn(worktrees, { ...record, target }, request));
  if (result.landed) await worktrees.tryRelease(record);
  // Its agent may now be asked to merge the target.
  else await worktrees.tools.clones?.refresh(record).catch(unlessGitFails);
  if (!result.landed || result.pushed !== undefined) return result;
  // The change has landed, so this must not fail the step.
  const checkoutNeeds = await needsOfCheckout(git, { repository, target }, change).catch(unlessGitFails);
  return checkoutNeeds === undefined || checkoutNeeds.length === 0 ? result : { ...result, checkoutNeeds };
}

async function needsOfCheckout(
  git: Git,
  { repository, target }: Target,
  change: LandArgs["change"],
): Promise<LandResult["checkoutNeeds"]> {
  const checkout = await checkoutOf(git, repository, target);
  return checkout === undefined ? undefined : findCheckoutNeeds(git, checkout, change);
}

/** With `parents`, the result is one commit on them. */
async function commitToPush(
  git: Git,
  record: WorktreeRecord,
  request: LandRequest,
  parents?: string[],
): Promise<string> {
  const commit = await squashed(git, record, { ...request, parents });
  return signed(git, record, request, parents ?? request.change.base, commit);
}

const signed = async (
  git: Git,
  record: WorktreeRecord,
  request: LandRequest,
  base: string | string[],
  commit: string,
): Promise<string> => (request.sign === false ? commit : signCommits(git, { ...record, ...request }, base, commit));

async function landOn(
  worktrees: Worktrees,
  record: WorktreeRecord & Target,
  request: LandRequest,
): Promise<LandResult> {
  const { tools, records } = worktrees;
  const { repository, target } = record;
  const { base, commit } = request.change;
  const git = tools.git.forShell(record.shell);
  const pushes = record.tracksRemote === true && tools.remotes.isShared(repository);
  const upstream = pushes ? await tools.remotes.upstream(repository, target) : undefined;
  const finish = ({ as, isRebased = as !== commit, tests }: Landing): LandResult => {
    records.save(record, { landed: { commit, as, isRebased, tests }, landing: undefined, start: commit });
    return {
      landed: true,
      commit: as,
      ...(request.check !== undefined && { checked: isRebased || tests !== undefined }),
      ...(tests && { tests }),
      ...(upstream && { pushed: { remote: upstream.remote, branch: target } }),
    };
  };
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    request.signal.throwIfAborted();
    const tip = await (upstream?.fetch() ?? git.tipOf(repository, target));
    if (tip === undefined) return notLanded("no-base", `the branch ${target} no longer exists`);
    const { landing, landed } = records.get(record.path) ?? record;
    // `record.landing` is from before this call. A former manager's push of it can still arrive.
    for (const earlier of [landed, landing, record.landing, { commit, as: commit }]) {
      // Git may have collected a rebased commit that never landed.
      const as = earlier?.commit === commit ? await git.commitOf(repository, earlier.as) : undefined;
      if (as !== undefined && (await git.isAncestor(repository, as, tip))) return finish({ ...earlier, commit, as });
    }
    const isRebased = tip !== base;
    const unsigned: Candidate | LandResult = isRebased
      ? await rebaseAndCheck(tools, record, tip, request)
      : await checkUnmoved(tools, record, request);
    if ("landed" in unsigned) return unsigned;
    const as = await signed(git, record, request, tip, unsigned.as);
    const next = { commit, as, isRebased, tests: unsigned.tests };
    request.signal.throwIfAborted();
    records.save(record, { landing: next });
    const { signal, beforeWrite } = request;
    if (upstream === undefined) await beforeWrite?.();
    const outcome =
      upstream === undefined
        ? await fastForward(git, record, tip, as)
        : await pushTarget(worktrees, record, upstream, { commit: as, from: tip, signal, beforeWrite });
    if (outcome === "done") return finish(next);
    if (outcome !== "moved") return outcome;
  }
  return notLanded("base-moved", `${target} moved during each of ${MAX_ATTEMPTS} attempts`);
}

async function hasSameFiles(git: Git, repository: string, first: string, second: string): Promise<boolean> {
  return (await git.query(repository, ["diff-tree", "-r", "--quiet", first, second])) !== undefined;
}

const checkoutName = (manager: string, target: string): string =>
  `land+${digestHex(digestOf(`${manager} ${target}`)).slice(0, 12)}`;

/** Returns the commit of a change that needs no rebase, or why it cannot land. */
async function checkUnmoved(
  tools: Tools,
  record: WorktreeRecord & Target,
  request: LandRequest,
): Promise<Candidate | LandResult> {
  const { change, check, allowOldFailures = false, signal, manager } = request;
  const commit = await squashed(tools.git.forShell(record.shell), record, request);
  if (check === undefined) return { as: commit };
  const wanted = { record, commit, tip: change.base, check, allowOldFailures, signal };
  if (await hasPassedBefore(tools, wanted)) return { as: commit };
  const place = { original: record, name: checkoutName(manager, record.target), commit };
  const result = await withTemporaryCheckout(tools, place, (checkout) => checkRebased(tools, checkout, wanted));
  return "tests" in result ? { as: commit, ...result } : notLanded("check-failed", result.problem);
}

/** Returns the rebased commit, or why it cannot land. */
async function rebaseAndCheck(
  tools: Tools,
  record: WorktreeRecord & Target,
  tip: string,
  request: LandRequest,
): Promise<Candidate | LandResult> {
  const { repository, target } = record;
  const { change, check, allowOldFailures = false, signal, manager } = request;
  const git = tools.git.forShell(record.shell);
  const name = checkoutName(manager, target);
  const settings = [...REBASE_SETTINGS, ...(await git.identity(repository))];
  const commit = await squashed(git, record, request, "or-merges");
  return withTemporaryCheckout(tools, { original: record, name, commit }, async (checkout) => {
    try {
      await git.run(checkout.path, ["rebase", "--quiet", "--merge", "--onto", tip, change.base], { settings });
    } catch (thrown) {
      const paths = await git.conflicts(checkout.path);
      if (paths.length === 0) throw thrown;
      return notLanded("conflict", `the change conflicts with newer commits of ${target}`, paths);
    }
    const rebased = await git.run(checkout.path, ["rev-parse", "HEAD"]);
    await importCommit(tools, checkout, rebased, tip);
    if (await hasSameFiles(git, repository, tip, rebased))
      return notLanded("no-changes", `${target} already has these changes`);
    if (check === undefined) return { as: rebased };
    const recheck = { record, commit: change.commit, tip, check, allowOldFailures, signal };
    const result = await checkRebased(tools, checkout, recheck);
    if ("tests" in result) return { as: rebased, ...result };
    return notLanded("check-failed", `after the rebase onto ${target}, ${result.problem}`);
  });
}

/**
 * Returns the change's commit, or with `squash` one commit with the same files. A rebase drops merge commits, and with
 * them how their conflicts were resolved, so `or-merges` makes one commit of such a change too.
 */
async function squashed(
  git: Git,
  { repository }: WorktreeRecord,
  {
    change: { base, commit },
    squash = false,
    author,
    parents,
  }: LandRequest & { readonly parents?: string[] | undefined },
  also?: "or-merges",
): Promise<string> {
  const range = `${base}..${commit}`;
  const commits = await git.commits(repository, range);
  const hasMerges = also !== undefined && commits.some((each) => each.parents.length > 1);
  const isRewritten = typeof squash === "string" || (author ?? parents) !== undefined;
  if (!isRewritten && (commits.length <= 1 || !(squash || hasMerges))) return commit;
  const message =
    typeof squash === "string" ? squash : await git.messages(repository, "--reverse", "--no-merges", range);
  const { name, email } = author ?? (await git.readCommit(repository, commit)).author;
  const options = {
    settings: await git.identity(repository),
    env: { GIT_AUTHOR_NAME: name, GIT_AUTHOR_EMAIL: email },
  };
  return git.run(
    repository,
    ["commit-tree", ...(parents ?? [base]).flatMap((parent) => ["-p", parent]), `${commit}^{tree}`],
    {
      ...options,
      input: `${message.trim()}\n`,
    },
  );
}

/** Moves the target from `from` to its descendant `to`, with the files of the checkout that has the target, if any. */
async function fastForward(
  git: Git,
  { repository, target }: Target,
  from: string,
  to: string,
): Promise<"done" | "moved" | LandResult> {
  const dirty = (checkout: string, paths?: string[]): LandResult =>
    notLanded("dirty-checkout", `landing would overwrite uncommitted work in ${checkout}`, paths);
  for (let attempt = 1; ; attempt += 1) {
    const checkout = await checkoutOf(git, repository, target);
    const deleted = checkout === undefined ? [] : await deletedAndChanged(git, checkout, from, to);
    if ((await git.tipOf(repository, target)) !== from) return "moved";
    if (checkout !== undefined && deleted.length > 0) return dirty(checkout, deleted);
    try {
      // Unlike `update-ref`, `fetch` refuses a branch that is being rebased or bisected.
      const fetch = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", ".", `${to}:refs/heads/${target}`];
      const merge = ["merge", "--quiet", "--ff-only", "--no-autostash", "--no-overwrite-ignore", to];
      // A setting such as `--squash` would leave the branch where it is.
      const settings = ["core.quotePath=false", `branch.${target}.mergeOptions=`];
      await (checkout === undefined
        ? withWorktreeList(() => git.run(repository, fetch))
        : git.run(checkout, merge, { settings }));
    } catch (thrown) {
      if (!(thrown instanceof GitError)) throw thrown;
      const { output } = thrown;
      if ((await git.tipOf(repository, target)) !== from) return "moved";
      if (OVERWRITES_WORK.test(output)) return dirty(checkout ?? repository, output.match(LISTED_PATH) ?? undefined);
      if (OPERATION_UNFINISHED.test(output))
        return notLanded("dirty-checkout", `a merge, rebase or similar operation on ${target} is unfinished`);
      if (!output.includes(".lock") || attempt === LOCK_RETRY.attempts) throw thrown;
      await pause(LOCK_RETRY.delayMs, undefined);
      continue;
    }
    return (await git.tipOf(repository, target)) === to ? "done" : "moved";
  }
}

/** Returns the directory in which a branch is checked out. */
async function checkoutOf(git: Git, repository: string, branch: string): Promise<string | undefined> {
  const query = ["for-each-ref", "--format=%(worktreepath)", `refs/heads/${branch}`];
  return (await withWorktreeList(() => git.run(repository, query))) || undefined;
}

/** Lists the changed files that the user has deleted. Git would restore them without asking. */
async function deletedAndChanged(git: Git, checkout: string, from: string, to: string): Promise<string[]> {
  const changed = await git.changedFiles(checkout, from, to);
  const missing = changed.filter(({ kind, path }) => kind !== "deleted" && !existsSync(join(checkout, path)));
  if (missing.length === 0) return [];
  // An added file is missing anyway, unless the user has staged and then deleted one of that name.
  const { paths } = await git.index(checkout);
  const missingPaths = new Set(missing.map(({ path }) => path));
  if (!paths.some((path) => missingPaths.has(path))) return [];
  const deleted = await git.list(checkout, ["ls-files", "-z", "--deleted"]);
  return [...new Set(deleted)].filter((path) => missingPaths.has(path));
}
