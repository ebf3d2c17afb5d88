/** The remotes of a checkout, chosen and signed in to as its user's Git and `gh` would. */
import { withoutCredential } from "../../forge/address.ts";
import { addressOf } from "../../../shared/workflows/contract/repository-names.ts";
import { parseRemoteRefs } from "../processes/git-output.ts";
import { type Git, type GitOptions, unlessGitFails, withWorktreeList } from "../processes/git.ts";
import { refusal } from "./settings.ts";
import {
  FETCH,
  NETWORK_SETTINGS,
  type Upstream,
  dryRunArguments,
  listedTip,
  pullRef,
  pushArguments,
  usesLfs,
} from "./upstream.ts";

/** The end of a remote's URL, such as `acme/shop.git`. */
const OWNER_AND_NAME = /[\w.-]+\/[\w.-]+\/*$/;

/** For a repository that is not a remote, `gh repo set-default` stores `OWNER/NAME` with another remote on its host. */
function siblingUrl(url: string, repository: string): string {
  return withoutCredential(url).replace(OWNER_AND_NAME, () => `${repository.split("/").slice(-2).join("/")}.git`);
}

export async function ownUpstream(git: Git, repository: string, target: string, login: GitOptions): Promise<Upstream> {
  const options = {
    ...login,
    settings: NETWORK_SETTINGS,
    next: "check that your own git can fetch and push without a prompt",
  };
  const run = (...args: string[]): Promise<string> => git.run(repository, args, options);
  const entries = await git.config(repository);
  const config = (name: string): string | undefined => entries.findLast(({ key }) => key === name)?.value;
  const urlOf = (remote: string): Promise<string> => run("ls-remote", "--get-url", "--", remote);
  const tipOn = async (remote: string, branch: string): Promise<string | undefined> =>
    listedTip(await run("ls-remote", "--", remote, `refs/heads/${branch}`), branch);

  const tracked = config(`branch.${target}.remote`)?.replace(/^\.$/, "origin") ?? "origin";
  const remote = config(`branch.${target}.pushremote`) ?? config("remote.pushdefault") ?? tracked;
  const missing = [tracked, remote].find((name) => !/[/:]/.test(name) && config(`remote.${name}.url`) === undefined);
  if (missing !== undefined)
    throw refusal(
      `the repository has no remote ${missing}`,
      "add it with git remote add, or set COTAL_MANAGER_REPOSITORY",
    );
  const pushUrl = (await run("remote", "get-url", "--push", "--", remote).catch(unlessGitFails)) ?? remote;

  // In the clone of a fork, the branch tracks the fork, and pull requests go to another remote.
  const chosenWithGh = entries.find(({ section, name }) => section === "remote" && name === "gh-resolved");
  const { subsection: marked = "upstream", value: choice = "base" } = chosenWithGh ?? {};
  const parent = choice === "base" ? marked : siblingUrl(await urlOf(marked), choice);
  const hosts = [await urlOf(parent), pushUrl]
    .flatMap((url) => addressOf(url) ?? [])
    .map(({ site }) => new URL(site).hostname);
  const isParent = hosts.length === 2 && hosts[0] === hosts[1] && (await tipOn(parent, target)) !== undefined;
  const source = isParent ? parent : tracked;
  const merged = config(`branch.${target}.merge`)?.replace(/^refs\/heads\//, "") ?? target;
  const base = merged === target || (await tipOn(source, target)) !== undefined ? target : merged;

  const transferLfs = async (command: string, where: string, commit: string): Promise<void> => {
    if (config("filter.lfs.clean") && (await usesLfs(git, repository, commit)))
      await run("lfs", command, "--", where, commit);
  };
  const isPartialClone = entries.some(({ key, name }) => name === "promisor" || key === "extensions.partialclone");
  // A remote can push to another repository than it fetches from.
  const pushedTo = pushUrl === (await urlOf(remote)) ? remote : withoutCredential(pushUrl);
  const fetchRef = async (from: string, ref: string): Promise<string | undefined> => {
    const tip = parseRemoteRefs(await run("ls-remote", "--", from, ref)).commits.get(ref);
    if (tip === undefined) return undefined;
    if (!isPartialClone && (await git.commitOf(repository, tip)) !== undefined) return tip;
    await withWorktreeList(() => run(...FETCH, "--", from, ref));
    // A partial clone downloads files when they are first read, and no later step has the user's sign-in for that.
    if (isPartialClone) await run("diff-tree", "-r", "--shortstat", "HEAD", tip);
    await transferLfs("fetch", from, tip);
    return tip;
  };
  return {
    url: await urlOf(source),
    base,
    remote: withoutCredential(remote),
    pushUrl,
    fetch: (pushed) =>
      pushed === undefined ? fetchRef(source, `refs/heads/${base}`) : fetchRef(pushedTo, `refs/heads/${pushed}`),
    fetchPull: (number) => fetchRef(source, pullRef(number)),
    push: async (commit, branch, replaces, beforeWrite) => {
      await transferLfs("push", remote, commit);
      await beforeWrite?.();
      await run(...pushArguments(remote, commit, branch, replaces));
    },
    assertWritable: async (tip) => {
      await run(...dryRunArguments(remote, tip));
    },
  };
}
