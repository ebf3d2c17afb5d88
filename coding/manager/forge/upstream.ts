/** Where a branch's changes are published, and what the two kinds of remote share. */
import type { Job } from "../jobs.ts";
import { parseRemoteRefs } from "../processes/git-output.ts";
import type { Git } from "../processes/git.ts";

export type Upstream = {
  /** The repository that has `base`. Like `pushUrl`, it can contain a password. */
  readonly url: string;
  /** The remote branch that changes are meant for. */
  readonly base: string;
  /** The name and URL of the remote that branches are pushed to. */
  readonly remote: string;
  readonly pushUrl: string;
  /** Fetches `base`, or else a pushed branch. Returns its last commit, or `undefined` if it does not exist. */
  readonly fetch: (pushed?: string) => Promise<string | undefined>;
  /** Fetches the commits of a pull request, even one from a fork. Returns the last, or `undefined` if there is none. */
  readonly fetchPull: (number: number) => Promise<string | undefined>;
  /** Pushes a commit and its LFS files, and runs no hook. It overwrites nothing but the commit `replaces`. */
  readonly push: (commit: string, branch: string, replaces?: string, beforeWrite?: Job["beforeWrite"]) => Promise<void>;
  /** Throws if the remote accepts no push from this manager. `tip` is the result of `fetch`. */
  readonly assertWritable: (tip: string) => Promise<void>;
};

export const FETCH = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head"];
/** Without these, a server that stops answering would block Git until its time limit. */
export const NETWORK_SETTINGS = ["http.lowSpeedLimit=1", "http.lowSpeedTime=120"];

const PUSH = ["push", "--quiet", "--no-follow-tags", "--no-verify"];

export function pushArguments(remote: string, commit: string, branch: string, replaces?: string): string[] {
  const lease = replaces === undefined ? [] : [`--force-with-lease=refs/heads/${branch}:${replaces}`];
  return [...PUSH, ...lease, "--", remote, `${commit}:refs/heads/${branch}`];
}

export const dryRunArguments = (remote: string, commit: string): string[] => [
  ...PUSH,
  "--dry-run",
  "--",
  remote,
  `${commit}:refs/heads/cotal-access-check`,
];

/** GitHub and Gitea both keep a pull request's last commit under this name. */
export const pullRef = (number: number): string => `refs/pull/${number}/head`;

/** Finds a branch in the output of `git ls-remote`, whose patterns also match longer names. */
export const listedTip = (listed: string, branch: string): string | undefined =>
  parseRemoteRefs(listed).commits.get(`refs/heads/${branch}`);

export async function usesLfs(git: Git, repository: string, commit: string): Promise<boolean> {
  return (
    (await git.query(repository, ["grep", "-qE", "^[^#]*filter=lfs", commit, "--", "*.gitattributes"])) !== undefined
  );
}
