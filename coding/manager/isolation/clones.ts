/**
 * Where agents have their own users, a task's worktree is a clone that only this task can enter. It borrows the workspace's
 * objects, which it can only read.
 *
 * Invariants
 * 1. Every process in a clone has the clone's group and no other. That includes Cotal's Git, because the task chooses the
 *    programs that Git runs there. See `../processes/processes.ts`.
 * 2. Only commits leave a clone. See `transfer.ts`.
 */
import { existsSync, lstatSync, mkdirSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { readText } from "../../setup/files.ts";
import { scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { removeTree } from "../../../services/manager/host/leftovers.ts";
import { OWN_CLONE_IDS, UNTRUSTED_CLONE_IDS } from "../../../services/manager/user-ids.ts";
import type { AgentUsers } from "../../../services/manager/host/users.ts";
import { commonDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { Worktree } from "../../../services/manager/host/worktrees.ts";
import { type Git, gitProgram, unlessGitFails, withWorktreeList } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { createSharedFolder } from "./change-ownership.ts";
import { firewallProblems, lacksFirewall } from "./firewall.ts";
import { cloneIdOf, closeToTasks, giveToClone, restrictToClone } from "./ownership.ts";
import type { Problem } from "../forge/remotes.ts";
import { workspaceInspector } from "./inspect.ts";

const SCRIPTS = "coding/manager/isolation/scripts";

type Checkout = Pick<Worktree, "repository" | "path"> & Pick<WorktreeRecord, "untrusted">;
type Settings = {
  readonly users: AgentUsers;
  readonly workspace: string;
  readonly data: string;
  readonly root: string;
  readonly acceptedGitSettings?: string | undefined;
  readonly isolation?: "all" | "untrusted" | undefined;
};

export class Clones {
  /** A private directory for the files that are on their way out of a clone. */
  readonly transfers: string;
  readonly #inspect: () => Promise<Problem[]>;
  readonly #git: Git;
  readonly #settings: Settings;
  #isRootClosed = false;

  constructor(git: Git, settings: Settings) {
    this.#git = git;
    this.#settings = settings;
    this.#inspect = workspaceInspector(git, settings);
    this.transfers = join(settings.data, "clone-transfers");
    rmSync(this.transfers, { recursive: true, force: true });
    mkdirSync(this.transfers, { mode: 0o700 });
    createSharedFolder(settings.root);
  }

  /** Returns what `cotal doctor` reports. */
  async problems(): Promise<Problem[]> {
    return [...(await this.#inspect()), ...firewallProblems()];
  }

  /** Whether a checkout of a task must be a clone. */
  isRequiredFor({ untrusted }: Pick<WorktreeRecord, "untrusted">): boolean {
    return untrusted !== undefined || this.#settings.isolation !== "untrusted";
  }

  /** False for the worktree of a person's own agent, which may also write the workspace. */
  isRequiredForWorktree(record: WorktreeRecord): boolean {
    const isOfTask = (record.run ?? record.untrusted ?? record.isForReview) !== undefined;
    return isOfTask && this.isRequiredFor(record);
  }

  has(path: string): boolean {
    return cloneIdOf(path) !== undefined;
  }

  /** Creates a clone without files. Its `HEAD` is one of the repository's branches, or else a commit. */
  async create(checkout: Checkout, head: { readonly branch: string } | { readonly commit: string }): Promise<void> {
    const { path } = checkout;
    if (isConfined(checkout) && lacksFirewall()) {
      const problem = "cannot run someone else's code: the manager's firewall rules could not be loaded";
      throw notExecuted(ErrorCode.FailedPrecondition, problem, "run cotal doctor, or accept the risk with --trust");
    }
    await this.#protectSurroundings(checkout);
    // Not recursive, so that it fails if an agent has taken the name.
    for (const directory of [path, scratchOf(path)]) mkdirSync(directory, { mode: 0o700 });
    this.#restrict(checkout);
    await this.#init(checkout, join(path, ".git"));
    if ("branch" in head) await this.#git.run(path, ["symbolic-ref", "HEAD", `refs/heads/${head.branch}`]);
    else await this.#git.run(path, ["update-ref", "--no-deref", "HEAD", head.commit]);
  }

  /** Updates a clone's copies of the workspace's hooks and other branches, which its agents may merge or compare with. */
  async refresh({ repository, path, branch }: Worktree): Promise<void> {
    if (!this.has(path)) return;
    const copyHooks = shellScript(`${SCRIPTS}/copy-hooks.sh`, join(commonDirectory(repository), "hooks"));
    await this.#git.program(path, copyHooks, {}, "copying the hooks");
    const refs = ["+refs/heads/*:refs/heads/*", "+refs/remotes/*:refs/remotes/*", `^refs/heads/${branch}`];
    const fetch = ["fetch", "--quiet", "--no-write-fetch-head", "--no-recurse-submodules", repository, ...refs];
    // Git refuses if an agent has checked out one of them. Cotal itself names only commits in a clone.
    await this.#git.run(path, fetch).catch(unlessGitFails);
  }

  /** Turns a linked worktree into a clone, with all its uncommitted work. Safe to repeat. */
  async convert(checkout: Checkout): Promise<void> {
    const { repository, path } = checkout;
    await this.#protectSurroundings(checkout);
    mkdirSync(scratchOf(path), { recursive: true });
    const id = this.#restrict(checkout);
    for (const directory of [path, scratchOf(path)]) await giveToClone(directory, id);

    const old = linkedGitDirectory(checkout);
    if (old === undefined) return;
    if (lstatSync(join(path, ".git"), { throwIfNoEntry: false })?.isDirectory() !== true) {
      const replacement = join(scratchOf(path), "new.git");
      await this.#init(checkout, replacement);
      const convert = shellScript(`${SCRIPTS}/convert-worktree.sh`, gitProgram(), old, replacement, path);
      await this.#git.program("/", convert, { worksOn: path }, `converting ${path}`);
    }
    await withWorktreeList(() => this.#git.program(repository, ["rm", "-rf", "--", old]));
  }

  /** Deletes a clone, or what an interrupted `create` left. Does nothing to a linked worktree. */
  async remove(path: string): Promise<void> {
    const directories = [scratchOf(path), path].filter(belongsToRoot);
    const id = cloneIdOf(path);
    if (id !== undefined) return this.#settings.users.releaseCloneId(id, directories);
    for (const directory of directories) await removeTree(directory);
  }

  async #protectSurroundings({ repository, path }: Checkout): Promise<void> {
    const { workspace, root } = this.#settings;
    for (const folder of [dirname(path), dirname(scratchOf(path))]) createSharedFolder(folder);
    // An operator may add files to the workspace at any time. Under `root`, only worktrees from before this process can be open.
    const directories = new Set([realPath(workspace), repository, ...(this.#isRootClosed ? [] : [root])]);
    for (const directory of directories) await closeToTasks(directory);
    this.#isRootClosed = true;
  }

  #restrict(checkout: Checkout): number {
    const { path } = checkout;
    const ids = isConfined(checkout) ? UNTRUSTED_CLONE_IDS : OWN_CLONE_IDS;
    const id = cloneIdOf(path) ?? this.#settings.users.acquireCloneId(path, ids);
    for (const directory of [path, scratchOf(path)]) restrictToClone(directory, id);
    return id;
  }

  async #init({ repository, path }: Checkout, gitDirectory: string): Promise<void> {
    const init = shellScript(`${SCRIPTS}/init-clone.sh`, gitProgram(), commonDirectory(repository), gitDirectory);
    await this.#git.program("/", init, { worksOn: path }, `cloning into ${path}`);
  }
}

const isConfined = ({ untrusted }: Checkout): boolean => untrusted !== undefined && untrusted.isAccepted !== true;

const belongsToRoot = (path: string): boolean =>
  existsSync(path) && realPath(path) === path && lstatSync(path).uid === 0;

/** Finds a linked worktree's Git directory from the repository's side, which an interrupted conversion leaves intact. */
function linkedGitDirectory({ repository, path }: Checkout): string | undefined {
  const folder = join(commonDirectory(repository), "worktrees");
  return tryListFolder(folder)
    .map((name) => join(folder, name))
    .find((directory) => resolve(directory, readText(directory, "gitdir").trim()) === join(path, ".git"));
}
