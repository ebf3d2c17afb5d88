/** Creates, prepares and deletes the directory of a Git worktree. */
import { existsSync, realpathSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import pLimit from "p-limit";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type Commands, describeFailure } from "./commands.ts";
import { type Git, GitError, WORKTREE_FOLDER } from "./git.ts";
import type { Worktree } from "./worktree-records.ts";
import type { Copy } from "./sandboxed.ts";

export type Checkout = Pick<Worktree, "repository" | "path">;
/** `workspace` is the manager's working directory. */
export type Tools = {
  readonly git: Git;
  readonly commands: Commands;
  readonly workspace: string;
  /** The temporary checkouts that exist now. */
  readonly copies: Set<Copy>;
};

const INCLUDE_FILE = ".worktreeinclude";
const QUOTED_CHARACTERS = 700;

/** Git commands that change or read the list of worktrees run one at a time, or they could read incomplete files. */
export const withWorktreeList = pLimit(1);

/** Returns the directory of a checkout that corresponds to the workspace, where commands run. */
export function commandDirectory({ workspace }: Tools, { repository, path }: Checkout): string {
  const subdirectory = relative(repository, realpathSync(workspace));
  return subdirectory.split("/")[0] === ".." ? path : join(path, subdirectory);
}

/** `what` is the rest of the arguments of `git worktree add`. */
export async function addCheckout({ git }: Tools, { repository, path }: Checkout, what: string[]): Promise<void> {
  const folder = dirname(path);
  // Git's user writes the file, because agents could replace a directory of the path with a link.
  if (!existsSync(join(folder, ".gitignore")))
    await git.program(repository, ["sh", "-c", 'mkdir -p "$1" && echo "*" > "$1/.gitignore"', "sh", folder]);
  await withWorktreeList(() => git.run(repository, ["worktree", "add", "--quiet", "--no-checkout", path, ...what]));
  await git.run(path, ["reset", "--quiet", "--hard"]);
}

/** A sandbox can change loose objects but not packs, and Git prefers the packed copy of an object. */
export async function packObjects(git: Git, repository: string): Promise<void> {
  await withWorktreeList(() => git.run(repository, ["repack", "--quiet", "-n", "--no-write-bitmap-index"]));
}

/** Deletes the directory, whatever it contains. */
export async function discardCheckout({ git }: Tools, { repository, path }: Checkout): Promise<void> {
  if (existsSync(path)) await git.program(repository, ["rm", "-rf", path]);
  // Git still lists a worktree whose directory was deleted, and would refuse to add it again.
  await withWorktreeList(() => git.run(repository, ["worktree", "remove", "--force", "--force", path])).catch(
    (thrown: unknown) => {
      if (!(thrown instanceof GitError)) throw thrown;
    },
  );
}

/** Adds submodules and the files of `.worktreeinclude`, and runs the command `setup`. Safe to repeat. */
export async function prepareCheckout(tools: Tools, checkout: Checkout, signal?: AbortSignal): Promise<void> {
  const setup = tools.commands.find("setup");
  await addSubmodules(tools.git, checkout.repository, checkout.path);
  await copyIncludedFiles(tools.git, checkout);
  if (setup === undefined) return;
  const result = await tools.commands.run(setup, commandDirectory(tools, checkout), { signal });
  if (result.ok) return;
  const message = `cannot prepare ${checkout.path}: ${describeFailure("setup", result, QUOTED_CHARACTERS)}`;
  throw new CotalError(ErrorCode.FailedPrecondition, message, { next: "fix the command setup in cotal.yaml" });
}

/** Clones the submodules that are checked out in `source` from there, which needs no network and no credentials. */
async function addSubmodules(git: Git, source: string, destination: string): Promise<void> {
  if (!existsSync(join(destination, ".gitmodules"))) return;
  const query = ["config", "-z", "--file", ".gitmodules", "--get-regexp", String.raw`^submodule\..*\.path$`];
  for (const entry of await git.list(destination, query, { isQuery: true })) {
    const [key = "", path = ""] = entry.split("\n");
    if (!existsSync(join(source, path, ".git")) || !existsSync(join(destination, path))) continue;
    const section = key.slice(0, -".path".length);
    const settings = ["protocol.file.allow=always", `${section}.url=${join(source, path)}`, `${section}.active=true`];
    await git.run(destination, ["submodule", "--quiet", "update", "--checkout", "--", path], { settings });
    await addSubmodules(git, join(source, path), join(destination, path));
  }
}

/** Copies the files that match `.worktreeinclude` and that the worktree ignores, so that none is committed later. */
async function copyIncludedFiles(git: Git, { repository, path }: Checkout): Promise<void> {
  if (!existsSync(join(repository, INCLUDE_FILE))) return;
  const listing = ["ls-files", "-z", "--others", "--ignored", `--exclude-from=${INCLUDE_FILE}`];
  const matching = await git.run(repository, [...listing, "--", `:!${WORKTREE_FOLDER}`]);
  const input = await git.run(path, ["check-ignore", "-z", "--stdin"], { input: matching, isQuery: true });
  if (input === "") return;
  // The archive is a file, because `sh` would not report a failure on the left of a pipe.
  const script = 'trap \'rm -f "$1.tar"\' EXIT; tar -c -f "$1.tar" --null -T - && tar -x -f "$1.tar" -C "$1"';
  await git.program(repository, ["sh", "-c", script, "sh", path], { input }, `copying the files of ${INCLUDE_FILE}`);
}

/** Whether everything in the directory is committed, apart from ignored files if they do not count. */
export async function isCommitted(git: Git, path: string, ignored: "count" | "skip"): Promise<boolean> {
  const status = ["status", "--porcelain", "--untracked-files=normal", "--ignore-submodules=none"];
  if ((await git.run(path, [...status, ...(ignored === "count" ? ["--ignored"] : [])])) !== "") return false;
  // A commit that was made in a submodule exists only in this worktree. The command fails for a nested repository.
  const unpushed = "git rev-list --max-count=1 HEAD --branches --not --remotes";
  return git.run(path, ["submodule", "--quiet", "foreach", "--recursive", unpushed]).then(
    (commits) => commits === "",
    () => false,
  );
}
