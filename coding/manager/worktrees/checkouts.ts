/** Creates, resets and deletes the directory of a Git worktree. */
import { existsSync, realpathSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { CHECKOUT_FILE, scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { commonDirectory, ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { Waits } from "../waits/waits.ts";
import type { Commands } from "../processes/commands.ts";
import { entryFinder, extraFinder, toolDirectoryOf } from "./extra-files.ts";
import type { StatusEntry } from "../processes/git-output.ts";
import { type Git, unlessGitFails, withWorktreeList } from "../processes/git.ts";
import type { Remotes } from "../forge/remotes.ts";
import type { Shell } from "../../setup/shell.ts";
import { CHOOSE_ROOT } from "./root.ts";
import type { WorktreeRecord } from "./records.ts";
import type { Reservations } from "./resources/reservations.ts";
import type { Teardowns } from "./resources/teardown.ts";
import type { SpareFiles } from "./spare-files.ts";
import type { Copy } from "../processes/sandboxes.ts";
import type { Clones } from "../isolation/clones.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";
import type { Worktree } from "../../../services/manager/host/worktrees.ts";

export type Checkout = Pick<Worktree, "repository" | "path">;
/** `workspace` is the manager's working directory, `data` its data directory, and `root` the directory for worktrees. */
export type Tools = {
  readonly git: Git;
  readonly remotes: Remotes;
  readonly commands: Commands;
  readonly variables: ReadVariables;
  readonly workspace: string;
  readonly data: string;
  readonly root: string;
  /** Replaces `root` for some projects. See `location.ts`. */
  readonly visibleRoot: string | undefined;
  readonly shellOf: (persona: string) => Shell | undefined;
  /** The temporary checkouts that exist now. */
  readonly copies: Set<Copy>;
  readonly spares: SpareFiles;
  /** Set if agents have their own OS users. */
  readonly clones: Clones | undefined;
  readonly reservations: Reservations;
  readonly teardowns: Teardowns;
  readonly waits: Waits;
};

/** In a worktree's Git directory, these show an unfinished merge or the like, which a reset ends. */
const OPERATION_FILES = ["MERGE_HEAD", "MERGE_MSG", "SQUASH_MSG", "CHERRY_PICK_HEAD", "REVERT_HEAD"];

/** Returns the directory of a checkout that corresponds to the workspace, where commands run. */
export function commandDirectory({ workspace }: Tools, { repository, path }: Checkout): string {
  const subdirectory = relative(repository, realpathSync(workspace));
  return subdirectory.split("/")[0] === ".." ? path : join(path, subdirectory);
}

/** What to check out. A branch with `start` is created there, and one that `isShared` never gets a clone of its own. */
export type Head =
  | { readonly commit: string }
  | { readonly branch: string; readonly start?: string | undefined; readonly isShared?: boolean };

function worktreeArguments(head: Head): string[] {
  if ("commit" in head) return ["--detach", head.commit];
  return head.start === undefined ? [head.branch] : ["--no-track", "-b", head.branch, head.start];
}

/** Every caller must state `untrusted`, because it selects the clone's group, by which the firewall restricts its code. */
type NewCheckout = Checkout & { readonly untrusted: WorktreeRecord["untrusted"] };

/** No code runs in a reviewer's copy, and its agent must reach its model, which can be on a private network. */
export async function addCheckout(
  { git, spares, clones }: Tools,
  { repository, path, untrusted }: NewCheckout,
  head: Head,
  { isReviewerCopy = false } = {},
): Promise<void> {
  const folder = dirname(path);
  // Git's user writes the file, because agents could replace a directory of the path with a link.
  if (!existsSync(join(folder, CHECKOUT_FILE))) {
    const script = "coding/manager/worktrees/scripts/create-folder.sh";
    const create = shellScript(script, folder, CHECKOUT_FILE, repository);
    await git.program(repository, create, { next: CHOOSE_ROOT }, "creating the directory for worktrees");
  }
  const isClone = "commit" in head ? clones?.isRequiredFor({ untrusted }) === true : head.isShared !== true;
  if (clones !== undefined && isClone) {
    if ("branch" in head && head.start !== undefined)
      await withWorktreeList(() => git.run(repository, ["branch", "--no-track", head.branch, String(head.start)]));
    await clones.create({ repository, path, untrusted: isReviewerCopy ? undefined : untrusted }, head);
    return discardChanges(git, path);
  }
  const what = worktreeArguments(head);
  await withWorktreeList(() => git.run(repository, ["worktree", "add", "--quiet", "--no-checkout", path, ...what]));
  await adaptGitDirectory(git, { repository, path });
  await spares.moveInto({ repository, path });
  await discardChanges(git, path);
  await spares.noteWritten({ repository, path });
}

/** Changes a new worktree's own Git directory, where it must differ from the one that Git made. */
async function adaptGitDirectory(git: Git, { repository, path }: Checkout): Promise<void> {
  const own = ownGitDirectory(path);
  const keys = join(commonDirectory(repository), "git-crypt");
  if (existsSync(keys)) await git.program(repository, ["ln", "-s", keys, join(own, "git-crypt")]);
  // The tests may need any file. A partial clone stays sparse, because it would have to download them all.
  const patterns = join(own, "info/sparse-checkout");
  if (existsSync(patterns) && !(await isPartialClone(git, repository)))
    await git.program(repository, ["tee", patterns], { input: "/*\n" });
}

async function isPartialClone(git: Git, repository: string): Promise<boolean> {
  return (await git.config(repository)).some(({ name }) => name === "promisor");
}

export async function discardChanges(git: Git, path: string, commit = "HEAD"): Promise<void> {
  await git.run(path, ["reset", "--quiet", "--hard", commit]);
}

/** Whether `discardChanges` would do nothing. It costs no further scan of the files in a step that has just made one. */
export async function hasNoChanges(git: Git, path: string): Promise<boolean> {
  const own = ownGitDirectory(path);
  // Settings can hide a submodule's changes from a scan.
  if (existsSync(join(path, ".gitmodules")) || OPERATION_FILES.some((name) => existsSync(join(own, name))))
    return false;
  const [{ entries }, { hasFlags }] = await Promise.all([git.scan(path), git.index(path)]);
  return !hasFlags && entries.every(({ kind }) => kind === "untracked" || kind === "ignored");
}

async function isRestored(git: Git, record: WorktreeRecord, commit: string): Promise<boolean> {
  const { head, branch, entries } = await git.scan(record.path);
  const findCopied = entryFinder(record.copied);
  const hasNewFiles = entries.some(({ kind, path }) => kind === "untracked" && findCopied(path) === undefined);
  return head === commit && branch === record.branch && !hasNewFiles && hasNoChanges(git, record.path);
}

/**
 * Puts the worktree's branch and files at a commit. Ignored files and those of its preparation stay. Returns the other
 * untracked files and directories, which it deletes.
 */
export async function restoreCheckout(git: Git, record: WorktreeRecord, commit: string): Promise<string[]> {
  const { repository, path, branch } = record;
  // A scan fails in a damaged worktree, which a reset may repair.
  if ((await isRestored(git, record, commit).catch(unlessGitFails)) === true) return [];
  await git.run(path, ["symbolic-ref", "HEAD", `refs/heads/${branch}`]);
  await discardChanges(git, path, commit);
  if (existsSync(join(path, ".gitmodules"))) {
    await git.run(path, ["submodule", "--quiet", "foreach", "--recursive", "git reset -q --hard && git clean -qfd"]);
    await addSubmodules(git, repository, path);
  }
  const findCopied = entryFinder(record.copied);
  const files = (await git.untracked(path)).filter((file) => findCopied(file) === undefined);
  if (files.length === 0) return [];
  const findEntry = entryFinder(await git.untracked(path, "--directory"));
  await git.program(path, ["xargs", "-0", "rm", "-rf", "--"], { input: files.join("\0") });
  return [...new Set(files.map((file) => findEntry(file) ?? file))];
}

/** A sandbox can change loose objects but not packs, and Git prefers the packed copy of an object. */
export async function packObjects(git: Git, repository: string): Promise<void> {
  await withWorktreeList(() => git.run(repository, ["repack", "--quiet", "-n", "--no-write-bitmap-index"]));
}

/** Deletes the directory, whatever it contains. Of a large one, the unchanged files are kept for the next checkout. */
export async function discardCheckout({ git, spares, clones }: Tools, { repository, path }: Checkout): Promise<void> {
  await clones?.remove(path);
  await spares.keepFrom({ repository, path });
  const paths = [path, scratchOf(path)].filter((each) => existsSync(each));
  const remove = shellScript("coding/manager/worktrees/scripts/remove-directories.sh", ...paths);
  if (paths.length > 0) await git.program(repository, remove, {}, "rm");
  // Git still lists a worktree whose directory was deleted, and would refuse to add it again.
  const forget = ["worktree", "remove", "--force", "--force", path];
  await withWorktreeList(() => git.run(repository, forget)).catch(unlessGitFails);
}

type Submodule = { readonly name: string; readonly path: string };

/** Lists the submodules that a checkout's `.gitmodules` declares. */
export async function listSubmodules(git: Git, checkout: string): Promise<Submodule[]> {
  if (!existsSync(join(checkout, ".gitmodules"))) return [];
  const entries = await git.config(checkout, "--file", ".gitmodules");
  const declared = entries.flatMap(({ section, subsection, name, value = "" }) =>
    section === "submodule" && subsection !== undefined && name === "path" ? [{ name: subsection, path: value }] : [],
  );
  return declared.filter(({ path }) => isWithin(checkout, join(checkout, path)));
}

/** Clones the submodules that are checked out in `source` from there, which needs no network and no credentials. */
export async function addSubmodules(git: Git, source: string, destination: string): Promise<void> {
  for (const { name, path } of await listSubmodules(git, destination)) {
    if (!existsSync(join(source, path, ".git")) || !existsSync(join(destination, path))) continue;
    const section = `submodule.${name}`;
    const settings = ["protocol.file.allow=always", `${section}.url=${join(source, path)}`, `${section}.active=true`];
    await git.run(destination, ["submodule", "--quiet", "update", "--checkout", "--", path], { settings });
    await addSubmodules(git, join(source, path), join(destination, path));
  }
}

/** Whether all work in the directory is committed. What tools can create again is not work. */
export async function isCommitted(
  git: Git,
  record: Checkout & Pick<WorktreeRecord, "copied" | "outputs">,
  ignored: "count" | "skip",
): Promise<boolean> {
  const { path } = record;
  const findExtra = extraFinder(record);
  const isWork = ({ kind, path: file }: StatusEntry): boolean => {
    const isTracked = kind === "changed" || kind === "conflicted";
    if (isTracked || findExtra(file) === undefined) return true;
    // The agent may have edited a copied file, such as `.env`.
    return ignored === "count" && toolDirectoryOf(file) === undefined;
  };
  const options = ["--ignore-submodules=none", ...(ignored === "count" ? ["--ignored=matching"] : [])];
  if ((await git.status(path, ...options)).some(isWork)) return false;
  // A commit that was made in a submodule exists only in this worktree. The command fails for a nested repository.
  const unpushed = "git rev-list --max-count=1 HEAD --branches --not --remotes";
  return git.run(path, ["submodule", "--quiet", "foreach", "--recursive", unpushed]).then(
    (commits) => commits === "",
    () => false,
  );
}
