/**
 * Signs commits, if the user's Git does. Hooks run code that agents wrote, so commits are made unsigned and signed here,
 * in the user's checkout, by the only Git command that gets the socket of `ssh-agent`.
 */
import { existsSync } from "node:fs";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type Git, GitError } from "../processes/git.ts";
import { endOf } from "../processes/output.ts";
import { SIGNING_VARIABLES } from "../../setup/shell.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";

export type Signer = Pick<WorktreeRecord, "repository" | "shell"> & {
  /** Whether agents have their own OS users. They can then change which program Git signs with. */
  readonly isolatesAgents: boolean;
  readonly signal: AbortSignal;
};

/** Returns the signed counterpart of `commit`, or itself if the commits after `base` need no signature. */
export async function signCommits(
  managersGit: Git,
  signer: Signer,
  base: string | readonly string[],
  commit: string,
): Promise<string> {
  const { repository, shell } = signer;
  const git = managersGit.forShell(shell);
  const query = ["git", "config", "--type=bool", "commit.gpgSign"];
  if ((await git.program(repository, query, { isQuery: true })) !== "true") return commit;
  const signed = new Map<string, string>();
  const oldestFirst = await git.commits(repository, "--reverse", "--topo-order", commit, "--not", ...[base].flat());
  for (const { id, parents } of oldestFirst) {
    const { author, isSigned, message } = await git.readCommit(repository, id);
    if (isSigned && !parents.some((parent) => signed.has(parent))) continue;
    const env = { GIT_AUTHOR_NAME: author.name, GIT_AUTHOR_EMAIL: author.email, GIT_AUTHOR_DATE: `@${author.date}` };
    const args = ["commit-tree", "-S", ...parents.flatMap((each) => ["-p", signed.get(each) ?? each]), `${id}^{tree}`];
    signed.set(id, await sign(git, signer, args, `${message}\n`, env));
  }
  return signed.get(commit) ?? commit;
}

async function sign(git: Git, signer: Signer, args: string[], input: string, author: object): Promise<string> {
  const { repository, shell, isolatesAgents, signal } = signer;
  // The socket of a shell that has since logged out is gone, but the manager may have one.
  const signing = Object.entries(shell?.signing ?? {}).filter(
    ([name, value]) => name !== "SSH_AUTH_SOCK" || existsSync(value),
  );
  const env = { ...shell?.variables, ...Object.fromEntries(signing), ...author };
  const variables = isolatesAgents ? [] : SIGNING_VARIABLES;
  try {
    return await git.run(repository, args, { settings: await git.identity(repository), input, variables, env, signal });
  } catch (thrown) {
    if (!(thrown instanceof GitError)) throw thrown;
    throw new CotalError(ErrorCode.Unauthenticated, `cannot sign the commit: ${endOf(thrown.output, 700)}`, {
      next: "check that the key in Git's setting user.signingKey exists and is unlocked, as with ssh-add, and try again",
    });
  }
}
