/**
 * Polls a worktree's pull request until there is something new for its coder, or it is merged or closed.
 *
 * Invariant: the caller says what it has seen, so a restart loses and repeats nothing.
 */
import type { Feedback } from "../../contract/forge.ts";
import type { FeedbackArgs } from "../../contract/workspace.ts";
import type { Pull } from "../../forge/forge.ts";
import { ForgeError } from "../../forge/http.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { GitError, unlessGitFails } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import { noForgeError, problemOf } from "./access.ts";
import { newestOf } from "./fetch.ts";
import { type Watched, readNews } from "./news.ts";
import { hasOtherBase, pushedBranchOf, readDestination } from "./published.ts";
import { DEFAULT_POLL_MS, refusal } from "./settings.ts";

export async function awaitFeedback(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { seen = [], until, wakeForNotices = false }: FeedbackArgs,
  signal: AbortSignal,
): Promise<Feedback> {
  const { remotes } = worktrees.tools;
  const { target, path, published: { number } = {} } = record;
  if (number === undefined || target === undefined)
    throw refusal(`the worktree ${record.name} has no pull request on GitHub or Gitea`, 'land it with via: "pr" first');
  const connect = async (): Promise<Watched> => {
    const { upstream, forge } = await readDestination(worktrees, record, signal);
    if (forge === undefined) throw noForgeError(upstream.url);
    return { worktrees, record: worktrees.recordAt(path), upstream, forge };
  };
  try {
    for (let watched: Watched | undefined; ; await pause(remotes.settings.forgePollMs ?? DEFAULT_POLL_MS, signal)) {
      signal.throwIfAborted();
      try {
        watched ??= await connect();
        const pull = await watched.forge.pull(number);
        if (pull.state !== "open") return await finish(watched, pull);
        if (hasOtherBase(pull, watched.upstream)) watched = await connect();
        const news = until === "end" ? undefined : await readNews(watched, pull, new Set(seen));
        if (news?.items.length || (wakeForNotices && news?.notices?.length)) return news;
        remotes.problems.delete(path);
      } catch (thrown) {
        const isOutage =
          thrown instanceof ForgeError && (thrown.code === ErrorCode.Unavailable || thrown.status === 429);
        if (!isOutage && !(thrown instanceof GitError)) throw thrown;
        remotes.problems.set(path, [problemOf(`cannot follow pull request ${number} now`, thrown)]);
      }
    }
  } finally {
    remotes.problems.delete(path);
  }
}

async function finish(watched: Watched, pull: Pull): Promise<Feedback> {
  const { worktrees, record } = watched;
  const result = { number: pull.number, url: pull.html_url, items: [], needsRebase: false, ignored: [] };
  if (!pull.merged_at) return { ...result, state: "closed" };
  const commit = pull.merge_commit_sha || pull.head.sha;
  const { pushed } = worktrees.recordAt(record.path).published ?? {};
  // The target may be gone by now.
  await newestOf(worktrees.tools, record).catch(() => undefined);
  const lastPush = pushed === undefined ? "not-merged" : await fateOf(watched, pushed.as, pull);
  // A push can arrive just after the merge, and its work must then be kept.
  if (pushed !== undefined && lastPush !== "not-merged") {
    worktrees.records.save(record, {
      landed: { commit: pushed.commit, as: commit },
      landing: undefined,
      start: pushed.commit,
    });
    await worktrees.tryRelease(record);
  }
  return { ...result, state: "merged", commit, lastPush };
}

/** Finds out whether a merged pull request had the commit that the worktree last pushed. */
async function fateOf(
  { worktrees, record, upstream }: Watched,
  pushed: string,
  pull: Pull,
): Promise<Feedback["lastPush"]> {
  const { git } = worktrees.tools;
  const { sha: head } = pull.head;
  if (head === pushed) return "merged";
  // If the branch has been deleted after a squash, the commit stays unknown, and the work is kept.
  await upstream.fetch(pushedBranchOf(record)).catch(unlessGitFails);
  const isIncluded = await git.isAncestor(record.repository, pushed, head).catch(unlessGitFails);
  return isIncluded === true ? "merged-with-others" : "not-merged";
}
