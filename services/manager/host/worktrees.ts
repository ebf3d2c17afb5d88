/** Git worktrees for agents. Nothing here deletes a branch, a commit or an uncommitted file. */
import { execFile } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import pLimit from "p-limit";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../../shared/protocol/base/errors.ts";
import type { SpawnGoal } from "../../../shared/protocol/ledger/agent-rows.ts";
import { inSharedWorkspace } from "../runner/shared-workspace.ts";
import type { AgentUsers } from "./users.ts";

export const Worktree = z.object({ name: z.string(), branch: z.string(), path: z.string(), repository: z.string() });
export type Worktree = z.infer<typeof Worktree>;

type Git = (cwd: string, ...args: string[]) => Promise<string>;

const NOBODY = { uid: 65_534, gid: 65_534 };

/** `git worktree` commands run one at a time, because concurrent ones can read each other's incomplete files. */
const serially = pLimit(1);

export type Worktrees = {
  readonly ensure: (worktree: Worktree, goal: SpawnGoal) => Promise<void>;
  /** Call when an agent has ended. Does nothing while another agent has the worktree. */
  readonly release: (worktree: Worktree) => Promise<void>;
  /** Replaced by the code that hosts agents. */
  hasAgent: (worktree: Worktree) => boolean;
};

export function openWorktrees(git: Git): Worktrees {
  const worktrees: Worktrees = {
    ensure: (worktree) => ensureWorktree(git, worktree),
    release: (worktree) =>
      serially(async () => (worktrees.hasAgent(worktree) ? undefined : removeIfClean(git, worktree))),
    hasAgent: () => false,
  };
  return worktrees;
}

/**
 * Chooses a worktree of the repository that contains `directory`. `cwd` is the same directory in that worktree. `run`
 * is the ID of the workflow run that spawns the agent, if any.
 */
export async function planWorktree(
  git: Git,
  directory: string,
  name: string,
  run?: string,
): Promise<{ worktree: Worktree; cwd: string }> {
  const output = await git(directory, "rev-parse", "--show-toplevel", "--show-prefix", "--verify", "HEAD");
  const [repository = "", subdirectory = ""] = output.split("\n");
  const branch = run === undefined ? `cotal/${name}` : `cotal-run/${run}/${name}`;
  const path = join(repository, ".cotal", "worktrees", run === undefined ? name : `${run}.${name}`);
  return { worktree: { name, branch, path, repository }, cwd: join(path, subdirectory) };
}

/** Creates the worktree unless it exists. An existing branch is reused. */
function ensureWorktree(git: Git, { branch, path, repository }: Worktree): Promise<void> {
  return serially(async () => {
    if (existsSync(join(path, ".git"))) return;
    const hasBranch = (await git(repository, "branch", "--list", branch)) !== "";
    // Git still lists a worktree whose directory was deleted, and would refuse to add it again.
    await git(repository, "worktree", "remove", path).catch(() => undefined);
    await git(repository, "worktree", "add", path, ...(hasBranch ? [branch] : ["-b", branch]));
    const ignoreFile = join(path, "..", ".gitignore");
    if (!existsSync(ignoreFile)) writeFileSync(ignoreFile, "*\n", { flag: "wx" });
  });
}

/** Removes the worktree only if everything in it, including ignored files, is committed to a branch. */
async function removeIfClean(git: Git, { path, repository }: Worktree): Promise<void> {
  if (!existsSync(join(path, ".git"))) return;
  const changes = await git(path, "status", "--porcelain", "--ignored", "--untracked-files=normal");
  const branch = await git(path, "branch", "--show-current");
  if (changes === "" && branch !== "") await git(repository, "worktree", "remove", path);
}

/** A repository's filters can run any command. So if agents have their own OS users, Git runs as `nobody`. */
export function gitFor({ users }: { readonly users: AgentUsers | undefined }): Git {
  return (cwd, ...args) => runGit(cwd, args, users === undefined ? undefined : NOBODY);
}

async function runGit(cwd: string, args: readonly string[], user: typeof NOBODY | undefined): Promise<string> {
  // Agents can write to the repository, so its hooks are not run, and Git gets none of the manager's secrets.
  const settings = ["-c", "core.hooksPath=/dev/null", "-c", "core.fsmonitor=false"];
  const env = { PATH: process.env["PATH"], HOME: user === undefined ? process.env["HOME"] : "/" };
  const plain = { file: "git", args: [...settings, ...args] };
  const command = user === undefined ? plain : inSharedWorkspace(cwd, plain);
  try {
    return (await promisify(execFile)(command.file, command.args, { ...user, cwd, env, timeout: 300_000 })).stdout;
  } catch (thrown) {
    const why = z.object({ stderr: z.string().min(1) }).safeParse(thrown).data?.stderr ?? "git could not be run";
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cannot manage a worktree of ${cwd}: ${why.trim().split("\n").at(-1)}`,
      "check that Git is installed and that the workspace is a repository with at least one commit",
    );
  }
}
