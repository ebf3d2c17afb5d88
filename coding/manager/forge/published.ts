/** Keeps a worktree's record in step with its pull request: which one it is, and which branch it targets. */
import type { ChangeRef } from "../../contract/workspace.ts";
import { type Forge, type Pull, isFromFork } from "../../forge/forge.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import type { Upstream } from "./upstream.ts";
import type { Job } from "../jobs.ts";

export type Published = NonNullable<WorktreeRecord["published"]>;
export type Destination = {
  readonly upstream: Upstream;
  readonly forge: Forge | undefined;
  /** The worktree's pull request, if its number has been stored. */
  readonly pull: Pull | undefined;
};

export const pushedBranchOf = ({ published, branch }: WorktreeRecord): string => published?.branch ?? branch;

export function savePublished(worktrees: Worktrees, record: WorktreeRecord, change: Published): Published {
  const published = { ...worktrees.recordAt(record.path).published, ...change };
  worktrees.records.save(record, { published });
  return published;
}

/**
 * Reads where a worktree's changes go now. A person can give a pull request another base, and a forge does so when it
 * merges the branch that the pull request was stacked on. That base then becomes the worktree's target.
 */
export async function readDestination(
  worktrees: Worktrees,
  { path }: WorktreeRecord,
  signal: AbortSignal,
  beforeWrite?: Job["beforeWrite"],
): Promise<Destination> {
  const { remotes } = worktrees.tools;
  const record = worktrees.recordAt(path);
  const { repository, target = "", published } = record;
  const upstream = await remotes.upstream(repository, target, signal);
  const forge = await remotes.forge(repository, upstream.url, { signal, beforeWrite });
  const pull = published?.number === undefined ? undefined : await forge?.pull(published.number);
  if (pull === undefined || !hasOtherBase(pull, upstream)) return { upstream, forge, pull };
  worktrees.records.save(record, {
    target: pull.base.ref,
    tracksRemote: true,
    published: { ...worktrees.recordAt(path).published, isRetargeted: true },
  });
  return { upstream: await remotes.upstream(repository, pull.base.ref, signal), forge, pull };
}

export const hasOtherBase = ({ state, base }: Pull, upstream: Upstream): boolean =>
  state === "open" && base.ref !== upstream.base;

/** Lets a worktree push to the pull request of the worktree that `change` is from, if that is still open. */
export async function takeOverPullRequest(
  worktrees: Worktrees,
  record: WorktreeRecord,
  change: ChangeRef,
  signal: AbortSignal,
): Promise<void> {
  const isOwn = ({ owner, repository }: WorktreeRecord): boolean =>
    owner === record.owner && repository === record.repository;
  const found = worktrees.records.find(change).find(isOwn);
  if (record.published !== undefined || found?.published?.number === undefined) return;
  const { pull } = await readDestination(worktrees, found, signal);
  if (pull?.state !== "open") return;
  const earlier = worktrees.recordAt(found.path);
  // The caller of a review names the branch, and must not get a push to any other than the pull request's.
  if (earlier.isForReview === true && (isFromFork(pull) || pull.head.ref !== pushedBranchOf(earlier))) return;
  worktrees.records.save(record, {
    target: earlier.target,
    tracksRemote: true,
    published: { ...earlier.published, branch: pushedBranchOf(earlier), url: pull.html_url },
  });
}
