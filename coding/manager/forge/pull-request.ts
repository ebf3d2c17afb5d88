/**
 * Pushes a change to its worktree's branch, and opens or updates the pull request. Safe to repeat.
 *
 * Invariants
 * 1. A commit is in the worktree's record before it is pushed, so any other commit on the branch is someone else's.
 * 2. A push replaces only the worktree's own commits. Those of others stay in the history.
 * 3. A pull request is looked for before it is opened, even among those that were merged or closed during a crash.
 */
import { z } from "zod";
import type { ChangeRef, LandArgs, LandResult } from "../../contract/workspace.ts";
import { withoutCredential } from "../../forge/address.ts";
import type { Forge, Pull } from "../../forge/forge.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { addressOf } from "../../../shared/workflows/contract/repository-names.ts";
import { moveOnto } from "../worktrees/commit.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import type { Worktrees } from "../worktrees/worktrees.ts";
import { forkOf } from "./access.ts";
import { requireTip } from "./fetch.ts";
import { type BodyParts, readTemplate, updateBody, writeBody } from "./body.ts";
import { codeBlock, plainLine, quoteCommitMessage, quotePart } from "./markdown.ts";
import { type Published, pushedBranchOf, readDestination, savePublished } from "./published.ts";
import { hookRefusal } from "./push.ts";
import type { Upstream } from "./upstream.ts";
import type { Job } from "../jobs.ts";

const MAX_TITLE = 250;
const titleOf = (message: string): string => keepStart(message.split("\n")[0]?.trim() ?? "", MAX_TITLE, "…");

type LandRequest = LandArgs & Pick<Job, "signal" | "beforeWrite">;
/** Returns the commit to push. With `parents`, it is one commit on them. */
type MakeCommit = (parents?: string[]) => Promise<string>;

export async function openPullRequest(
  worktrees: Worktrees,
  record: WorktreeRecord & { readonly target: string },
  request: LandRequest,
  makeCommit: MakeCommit,
): Promise<LandResult> {
  const { git } = worktrees.tools;
  const { repository } = record;
  const { change, signal } = request;
  const branch = pushedBranchOf(record);
  const destination = await readDestination(worktrees, record, signal, request.beforeWrite);
  const { upstream, forge } = destination;
  const { pushed, pushing } = worktrees.recordAt(record.path).published ?? {};
  const branches = {
    base: upstream.base,
    branch,
    commit: (pushing ?? pushed)?.as ?? "",
    fork: forge && forkOf(upstream, forge),
  };
  let pull = destination.pull ?? (await forge?.findPull(branches));
  if (pull !== undefined && pull.state !== "open") {
    const isSame = pushed?.commit === change.commit;
    const isKept = isSame || request.pullRequest?.updateOnly === true;
    savePublished(worktrees, record, { number: isKept ? pull.number : undefined });
    if (isKept) return endedResult(pull, isSame && pull.head.sha === pushed.as);
    pull = undefined;
  }
  const tip = await upstream.fetch();
  // The pull request would otherwise publish commits that are not part of the change.
  if (tip === undefined || !(await git.isAncestor(repository, change.base, tip))) {
    const lack = `${upstream.base} in ${withoutCredential(upstream.url)} lacks the commit that the change starts from`;
    const canRebase = pull !== undefined && tip !== undefined && worktrees.recordAt(record.path).tracksRemote === true;
    if (canRebase) return { landed: false, reason: "conflict", detail: lack };
    return { landed: false, reason: "no-base", detail: `${lack}; push ${record.target} first` };
  }
  const { title, parts } = await describe(git, record, request, forge);
  await rememberTitle(worktrees, record, pull === undefined ? title : undefined);
  const commit = await pushBranch(worktrees, record, upstream, request, makeCommit);
  if (typeof commit !== "string") return commit;

  const body =
    pull === undefined ? writeBody(await readTemplate(git, repository, tip), parts) : updateBody(pull.body, parts);
  if (pull === undefined) pull = await forge?.openPull({ ...branches, commit }, { title, body });
  else if (forge !== undefined) await updateText(worktrees, record, forge, pull, { title, body });
  const { theirs, url: inherited } = savePublished(worktrees, record, { number: pull?.number });
  const url = pull?.html_url ?? (await openWithGh(worktrees, record, upstream, { title, body, signal }));
  const result = {
    landed: false,
    pushed: { remote: upstream.remote, branch },
    ...(commit === theirs && { unchanged: true as const }),
    ...(url !== undefined && url === inherited && { takenOver: true as const }),
  };
  if (url !== undefined)
    return { ...result, reason: "pull-request", detail: `the change waits in the pull request ${url}`, url };
  return {
    ...result,
    detail: `the branch ${branch} was pushed to ${upstream.remote}, but no pull request was opened: the server is not known to be GitHub or Gitea`,
  };
}

function endedResult(
  { html_url: url, merged_at: mergedAt, merge_commit_sha: commit }: Pull,
  hasChange: boolean,
): LandResult {
  if (mergedAt && hasChange) return { landed: true, commit: commit || undefined, url };
  return {
    landed: false,
    reason: "no-base",
    ended: true,
    detail: `the pull request ${url} has been ${mergedAt ? "merged" : "closed"}`,
  };
}

/** Stores the title of a pull request that is about to be opened. An open one without a stored title got its commit's subject. */
async function rememberTitle(
  worktrees: Worktrees,
  record: WorktreeRecord,
  newTitle: string | undefined,
): Promise<void> {
  const { title, pushed } = worktrees.recordAt(record.path).published ?? {};
  if (newTitle !== undefined) savePublished(worktrees, record, { title: newTitle });
  else if (title === undefined && pushed !== undefined) {
    const message = await worktrees.tools.git.messageOf(record.repository, pushed.as);
    savePublished(worktrees, record, { title: titleOf(message) });
  }
}

/** A title that a person has edited stays. */
async function updateText(
  worktrees: Worktrees,
  record: WorktreeRecord,
  forge: Forge,
  pull: Pull,
  { title, body }: { title: string; body: string },
): Promise<void> {
  const isOwnTitle = [worktrees.recordAt(record.path).published?.title, title].includes(pull.title);
  const edits = { ...(body !== pull.body && { body }), ...(isOwnTitle && title !== pull.title && { title }) };
  if (Object.keys(edits).length > 0) await forge.call("PATCH", `/pulls/${pull.number}`, z.unknown(), edits);
  if (isOwnTitle) savePublished(worktrees, record, { title });
}

/** Fetches the worktree's pushed branch, and finds out whether an interrupted push arrived. */
export async function readPublished(
  worktrees: Worktrees,
  record: WorktreeRecord,
  upstream: Upstream,
): Promise<Published & { readonly current: string | undefined }> {
  const { git } = worktrees.tools;
  const current = await upstream.fetch(pushedBranchOf(record));
  const { published = {} } = worktrees.recordAt(record.path);
  const { pushing } = published;
  const head = pushing && (await git.commitOf(record.repository, pushing.as));
  if (!head || !current || !(await git.isAncestor(record.repository, head, current))) return { ...published, current };
  return { ...savePublished(worktrees, record, { head, pushed: pushing, pushing: undefined }), current };
}

async function pushBranch(
  worktrees: Worktrees,
  record: WorktreeRecord,
  upstream: Upstream,
  { change, signal, beforeWrite }: LandRequest,
  makeCommit: MakeCommit,
): Promise<string | LandResult> {
  const { repository } = record;
  const branch = pushedBranchOf(record);
  const contains = (commit: string, ancestor: string): Promise<boolean> =>
    worktrees.tools.git.isAncestor(repository, ancestor, commit);
  const { current, head, theirs, pushed, pushing: interrupted } = await readPublished(worktrees, record, upstream);
  if (current && pushed?.commit === change.commit && (await contains(current, pushed.as))) return pushed.as;
  const [ownTree, theirTree] = await Promise.all(
    [change.commit, current].map(async (each) => each && worktrees.tools.git.treeOf(repository, each)),
  );
  if (current && current === theirs && ownTree === theirTree) {
    savePublished(worktrees, record, { pushed: { commit: change.commit, as: current } });
    return current;
  }
  // An interrupted push can still arrive, even from a former manager. With the same commit, it then changes nothing.
  const isRepeated = interrupted?.commit === change.commit && theirs === undefined;
  const earlier = isRepeated ? await worktrees.tools.git.commitOf(repository, interrupted.as) : undefined;
  const commit =
    earlier ??
    (await makeCommit(
      current && theirs ? [theirs, ...((await contains(theirs, change.base)) ? [] : [change.base])] : undefined,
    ));
  const conflict = { landed: false, reason: "conflict", detail: `someone else has pushed to ${branch}` } as const;
  if (current && head && current !== head && !(await contains(commit, current))) return conflict;
  const refused = await hookRefusal(worktrees, record, upstream, { commit, branch, from: current, signal });
  if (refused !== undefined) return refused;
  signal.throwIfAborted();
  const pushing = { commit: change.commit, as: commit };
  savePublished(worktrees, record, { pushing });
  try {
    await upstream.push(commit, branch, current === head ? head : undefined, beforeWrite);
  } catch (thrown) {
    const now = await upstream.fetch(branch).catch(unlessGitFails);
    if (now === undefined || now === current) throw thrown;
    if (now !== commit) return conflict;
  }
  savePublished(worktrees, record, { head: commit, pushed: pushing, pushing: undefined });
  return commit;
}

/** Adds to the committed work what others pushed to its pull request. Returns `undefined` if there is nothing. */
export async function addPushedWork(
  worktrees: Worktrees,
  record: WorktreeRecord,
  { base, commit }: Pick<ChangeRef, "base" | "commit">,
): Promise<{ base: string; conflicts: string[] } | undefined> {
  const { git, remotes } = worktrees.tools;
  const { repository, target = "" } = record;
  const upstream = await remotes.upstream(repository, target);
  const { current, ...known } = await readPublished(worktrees, record, upstream);
  if (current === undefined || known.head === undefined || current === known.head) return undefined;
  // They may have merged the target.
  const common = await git.run(repository, ["merge-base", current, await requireTip(upstream)]);
  const start = (await git.isAncestor(repository, common, base)) ? base : common;
  const published = { ...known, head: current, theirs: current };
  return {
    base: start,
    conflicts: await moveOnto(worktrees, record, { base: known.head, commit }, current, { start, published }),
  };
}

async function describe(
  git: Git,
  { repository, described }: WorktreeRecord,
  { change, squash, pullRequest = {} }: LandRequest,
  forge: Forge | undefined,
): Promise<{ title: string; parts: BodyParts }> {
  const { summary = "", review, issue } = pullRequest;
  const message =
    typeof squash === "string"
      ? squash
      : await git.messages(repository, "--reverse", `${change.base}..${change.commit}`);
  const [subject = "", ...rest] = `${pullRequest.title ?? ""}\n${message}`.trim().split("\n");
  const isTested = described?.base === change.base && described.tree === (await git.treeOf(repository, change.commit));
  const details = quoteCommitMessage(rest.join("\n"));
  const parts = {
    summary: [details, quotePart(summary)].filter(Boolean).join("\n\n") || plainLine(subject),
    evidence: codeBlock(isTested ? described.lines.join("\n") : "Tests: NOT RUN"),
    review:
      review &&
      `The reviewing agent ${review.approved ? "approved" : "ASKED FOR CHANGES"}.\n\n${quotePart(review.feedback)}`.trim(),
    issue: issue && ((await forge?.has(issue)) === false ? `See ${issue.url}` : `Closes #${issue.number}`),
  };
  return { title: titleOf(subject), parts };
}

/** `gh` also knows remotes whose URL does not name the forge, such as an alias in SSH's settings. */
async function openWithGh(
  { tools: { git, remotes } }: Worktrees,
  { repository, branch }: WorktreeRecord,
  upstream: Upstream,
  { title, body, signal }: { title: string; body: string; signal: AbortSignal },
): Promise<string | undefined> {
  if (remotes.isShared(repository)) return undefined;
  const gh = (args: string[], head: string, input = ""): Promise<string | undefined> =>
    git.program(repository, ["gh", "pr", ...args, `--head=${head}`, `--base=${upstream.base}`], {
      ...remotes.login,
      input,
      signal,
    });
  const listed = await gh(["list", "--state=open", "--json=url", "--jq=.[].url"], branch).catch(unlessGitFails);
  const owner = addressOf(upstream.pushUrl)?.owner;
  const head = owner === undefined || owner === addressOf(upstream.url)?.owner ? branch : `${owner}:${branch}`;
  const output = listed === "" ? await gh(["create", `--title=${title}`, "--body-file=-"], head, body) : listed;
  return output?.split("\n").at(-1);
}
