/** Pushes a change and opens a pull request for it with `gh`. Safe to repeat. */
import type { LandResult } from "../../../shared/agents/contract/workspace.ts";
import { withWorktreeList } from "./checkouts.ts";
import type { Git } from "./git.ts";
import type { Worktree } from "./worktree-records.ts";

/** Passed on only if agents run as the manager's user, because a repository's settings could reveal them to agents. */
const LOGIN_VARIABLES = [
  "SSH_AUTH_SOCK",
  "GH_TOKEN",
  "GITHUB_TOKEN",
  "GH_ENTERPRISE_TOKEN",
  "GH_HOST",
  "GH_CONFIG_DIR",
];

export async function openPullRequest(
  git: Git,
  { repository, branch, target }: Worktree & { readonly target: string },
  request: {
    readonly change: { readonly base: string; readonly commit: string };
    readonly signal: AbortSignal;
    readonly isolatesAgents: boolean;
  },
): Promise<LandResult> {
  const { base, commit } = request.change;
  const options = { variables: request.isolatesAgents ? [] : LOGIN_VARIABLES, signal: request.signal };
  const remote = (await git.query(repository, ["config", `branch.${target}.remote`])) ?? "origin";
  const listed = await git.run(repository, ["ls-remote", "--", remote, `refs/heads/${target}`], options);
  const [tip = ""] = listed.split("\t");
  if (tip !== "" && (await git.commitOf(repository, tip)) === undefined) {
    const fetch = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--", remote, `refs/heads/${target}`];
    await withWorktreeList(() => git.run(repository, fetch, options));
  }
  // The pull request would otherwise publish local commits that are not part of the change.
  if (tip === "" || !(await git.isAncestor(repository, base, tip))) {
    const detail = `${target} on ${remote} lacks the commit that the change starts from; push ${target} first`;
    return { landed: false, reason: "no-base", detail };
  }
  await git.run(
    repository,
    ["push", "--quiet", "--no-follow-tags", "--", remote, `${commit}:refs/heads/${branch}`],
    options,
  );
  const gh = (args: string[], input = ""): Promise<string | undefined> =>
    git.program(repository, ["gh", "pr", ...args, `--head=${branch}`, `--base=${target}`], {
      ...options,
      input,
      next: `the branch ${branch} has been pushed; check that gh is installed and signed in`,
    });
  const log = ["log", "--no-show-signature", "--reverse", "--format=%B", `${base}..${commit}`];
  const [title, ...body] = (await git.run(repository, log)).split("\n");
  const output =
    (await gh(["list", "--state=open", "--json=url", "--jq=.[].url"])) ||
    (await gh(["create", `--title=${title}`, "--body-file=-"], body.join("\n").trim()));
  const url = output?.split("\n").at(-1);
  return { landed: false, reason: "pull-request", detail: `the change waits in the pull request ${url}`, url };
}
