/** Fetches a pull request that Cotal did not open, and reports the result of its review as a commit status. */
import type { CommitStatusArgs, PullRequestArgs, PullRequestInfo } from "../../contract/review-run.ts";
import { type Forge, type Pull, isFromFork } from "../../forge/forge.ts";
import { type Patience, unlessStatus } from "../../forge/http.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type MergeGroup, isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { requireTip } from "./fetch.ts";
import { workspaceForge } from "./issues.ts";
import { refusal } from "./settings.ts";

const MAX_BODY_CHARACTERS = 8000;

export async function fetchPullRequest(
  tools: Tools,
  repository: string,
  { pull: wanted, mergeGroup }: PullRequestArgs,
  signal: AbortSignal,
): Promise<PullRequestInfo> {
  const forge = await workspaceForge(tools, { signal });
  const name = `${forge.address.owner}/${forge.address.name}`;
  const pull = (await forge.has(wanted)) ? await forge.pull(wanted.number).catch(unlessStatus(404)) : undefined;
  if (pull === undefined)
    throw refusal(`${name} has no pull request ${wanted.url ?? wanted.number}`, "check its number");

  const described = {
    number: pull.number,
    url: pull.html_url,
    title: pull.title,
    body: keepStart(pull.body, MAX_BODY_CHARACTERS, "…"),
    author: pull.user?.login ?? "",
    isOpen: pull.state === "open",
    target: pull.base.ref,
  };
  if (mergeGroup !== undefined) {
    await fetchMergeGroup(tools, repository, mergeGroup, signal);
    // It also has the pull requests that are ahead in the queue, whoever wrote them.
    return { ...described, isOwn: false, base: mergeGroup.base, commit: mergeGroup.commit };
  }

  const upstream = await tools.remotes.upstream(repository, pull.base.ref, signal);
  const tip = await requireTip(upstream);
  const commit = await upstream.fetchPull(pull.number);
  if (commit === undefined) throw refusal(`the commits of ${pull.html_url} cannot be fetched`, "try again in a moment");
  return {
    ...described,
    isOwn: await isOwn(forge, pull),
    base: await baseOf(tools, repository, pull, { tip, commit }),
    commit,
    ...(!isFromFork(pull) && { branch: pull.head.ref }),
  };
}

async function fetchMergeGroup(
  { git, remotes }: Tools,
  repository: string,
  { branch, base, commit }: MergeGroup,
  signal: AbortSignal,
): Promise<void> {
  const tip = await (await remotes.upstream(repository, branch, signal)).fetch();
  if (tip === commit && (await git.isAncestor(repository, base, commit))) return;
  throw refusal(`the merge queue no longer has ${commit} on ${branch}`, "add the pull request to the queue again");
}

async function isOwn(forge: Forge, { user }: Pull): Promise<boolean> {
  const me = await forge.account();
  return me !== undefined && isSameName(user?.login, me);
}

/** Once a pull request is merged, its target may contain its commits. The forge then knows where it began. */
async function baseOf(
  { git }: Tools,
  repository: string,
  pull: Pull,
  { tip, commit }: { readonly tip: string; readonly commit: string },
): Promise<string> {
  const earlierTip =
    pull.merged_at === "" ? undefined : await git.commitOf(repository, pull.merge_base || pull.base.sha);
  const base = await git.mergeBase(repository, earlierTip ?? tip, commit);
  if (base !== undefined) return base;
  const problem = `${pull.html_url} has no commit in common with ${pull.base.ref}`;
  throw refusal(problem, "if this clone is shallow, run git fetch --unshallow");
}

export async function setCommitStatus(tools: Tools, status: CommitStatusArgs, patience: Patience): Promise<object> {
  const { commit, name, state, description, url } = status;
  const forge = await workspaceForge(tools, patience);
  await forge.setStatus(commit, { context: name, state, description, ...(url !== undefined && { target_url: url }) });
  return {};
}
