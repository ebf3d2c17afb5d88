/**
 * Polls a worktree's pull request until there is something new for its coder, or it is merged or closed.
 *
 * Invariants
 * 1. The caller says what it has seen, so a restart loses and repeats nothing.
 * 2. A comment's text is returned only if the forge confirms now that its author may write to the repository.
 */
import type { Feedback } from "../../../../shared/changes/contract/forge.ts";
import type { FeedbackArgs } from "../../../../shared/changes/contract/workspace.ts";
import { failedChecks, remarksOn } from "../../../../shared/changes/forge/feedback.ts";
import { type Forge, type Pull, isSameName } from "../../../../shared/changes/forge/forge.ts";
import { ForgeError } from "../../../../shared/changes/forge/http.ts";
import { pause } from "../../../../shared/core/async/wait.ts";
import { digestHex, digestOf } from "../../../../shared/core/contract/canonical.ts";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { GitError, unlessGitFails } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import { forkOf, noForgeError, problemOf } from "./access.ts";
import { shorten } from "./body.ts";
import { newestOf, requireTip } from "./fetch.ts";
import { DEFAULT_POLL_MS, refusal } from "./settings.ts";
import type { Upstream } from "./upstream.ts";

const MAX_ITEM = 10_000;
/** The items must fit in a prompt. The next call returns the rest. */
const MAX_ITEMS_BYTES = 30_000;
const MAX_IGNORED = 100;

type Watched = {
  readonly worktrees: Worktrees;
  readonly record: WorktreeRecord;
  readonly upstream: Upstream;
  readonly forge: Forge;
};

export async function awaitFeedback(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { seen = [], until }: FeedbackArgs,
  signal: AbortSignal,
): Promise<Feedback> {
  const { remotes } = worktrees.tools;
  const { repository, target, path, published: { number } = {} } = record;
  if (number === undefined || target === undefined)
    throw refusal(`the worktree ${record.name} has no pull request on GitHub or Gitea`, 'land it with via: "pr" first');
  const connect = async (): Promise<Watched> => {
    const upstream = await remotes.upstream(repository, target, signal);
    const forge = await remotes.forge(repository, upstream.url, { signal });
    if (forge === undefined) throw noForgeError(upstream.url);
    return { worktrees, record, upstream, forge };
  };
  try {
    for (let watched: Watched | undefined; ; await pause(remotes.settings.forgePollMs ?? DEFAULT_POLL_MS, signal)) {
      signal.throwIfAborted();
      try {
        watched ??= await connect();
        const pull = await watched.forge.pull(number);
        if (pull.state !== "open") return await finish(watched, pull);
        const news = until === "end" ? undefined : await readNews(watched, pull, new Set(seen));
        if (news !== undefined && news.items.length > 0) return news;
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

async function finish({ worktrees, record }: Watched, pull: Pull): Promise<Feedback> {
  const result = { number: pull.number, url: pull.html_url, items: [], needsRebase: false, ignored: [] };
  if (!pull.merged_at) return { ...result, state: "closed" };
  const commit = pull.merge_commit_sha || pull.head.sha;
  const { pushed } = worktrees.recordAt(record.path).published ?? {};
  // The target may be gone by now.
  await newestOf(worktrees.tools, record).catch(() => undefined);
  // A push can arrive just after the merge, and its work must then be kept.
  if (
    pushed !== undefined &&
    (await worktrees.tools.git.isAncestor(record.repository, pushed.as, pull.head.sha).catch(unlessGitFails))
  ) {
    worktrees.records.save(record, {
      landed: { commit: pushed.commit, as: commit },
      landing: undefined,
      start: pushed.commit,
    });
    await worktrees.tryRelease(record);
  }
  return { ...result, state: "merged", commit };
}

async function readNews(watched: Watched, pull: Pull, seen: ReadonlySet<string>): Promise<Feedback> {
  const { worktrees, record, upstream, forge } = watched;
  const own = worktrees.recordAt(record.path).published?.head;
  // The API can still name the previous commit for a while after a push.
  const head = pull.head.sha === own ? own : ((await upstream.fetch(record.branch)) ?? pull.head.sha);
  const items: Feedback["items"] = [];
  const add = async (
    kind: Feedback["items"][number]["kind"],
    key: string,
    read: () => Promise<string | undefined>,
  ): Promise<void> => {
    const id = digestHex(digestOf(`${kind} ${key}`)).slice(0, 16);
    const text = seen.has(id) || Buffer.byteLength(JSON.stringify(items)) > MAX_ITEMS_BYTES ? undefined : await read();
    if (text !== undefined) items.push({ id, kind, text: shorten(text, MAX_ITEM).toWellFormed() });
  };
  const conflicts = pull.mergeable === false && (await hasConflicts(watched, head));
  if (conflicts)
    await add("conflict", head, async () => `The change conflicts with newer commits of ${upstream.base}.`);
  for (const { name, details } of await failedChecks(forge, head))
    await add("check", `${head} ${name}`, async () => `The check ${name} failed: ${await details()}`);

  const writers = new Map<string, boolean>();
  for (const { id, author, body, place } of await remarksOn(forge, pull.number)) {
    await add("comment", `${id} ${body}`, async () => {
      const ownsBranch = isSameName(forkOf(upstream, forge)?.owner, author);
      if (!writers.has(author)) writers.set(author, ownsBranch || (await forge.canWrite(author)) === true);
      return writers.get(author) === true
        ? `${author} writes${place === undefined ? "" : ` about ${place}`}:\n${body}`
        : undefined;
    });
  }
  const ignored = [...writers].flatMap(([login, canWrite]) => (canWrite ? [] : login)).slice(0, MAX_IGNORED);
  return {
    state: "open",
    number: pull.number,
    url: pull.html_url,
    items,
    needsRebase: conflicts || head !== own,
    ignored,
  };
}

/** Gitea also calls a draft, and a pull request that it is still checking, not mergeable. */
async function hasConflicts({ worktrees, record: { repository }, upstream }: Watched, head: string): Promise<boolean> {
  const { git } = worktrees.tools;
  const tip = await requireTip(upstream);
  if (await git.isAncestor(repository, tip, head)) return false;
  // Before Git 2.38 this fails, and the forge's answer stands.
  return (await git.query(repository, ["merge-tree", "--write-tree", tip, head]).catch(unlessGitFails)) === undefined;
}
