/**
 * The Git worktrees of agents and workflow steps.
 *
 * Invariants
 * 1. Only `remove` deletes work that has not landed.
 * 2. A directory that an interruption left incomplete is never used: its record says that it is `disposable`.
 * 3. A worktree is not removed while an agent or a step uses it.
 * 4. Its record has `sandbox` before a sandboxed agent or its `setup` starts there, and until its branch is deleted.
 * 5. While a step has other files than the work in the directory, the record has `restoreTo`. See `temporarily`.
 * 6. A directory is not removed until its teardown has succeeded. See `resources/give-up.ts`.
 */
import { existsSync, readdirSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { DiffArgs, RemovedWorktree } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { type Tools, addCheckout, discardCheckout, isCommitted, packObjects, restoreCheckout } from "./checkouts.ts";
import { type Git, withWorktreeList } from "../processes/git.ts";
import { listIgnored, moveFiles } from "./extra-files.ts";
import { wrapHooks } from "./hooks.ts";
import { chooseFolder } from "./location.ts";
import { newestOf } from "../forge/fetch.ts";
import { prepareCheckout } from "../setup/prepare.ts";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import type { WorktreeRecord, WorktreeRecords } from "./records.ts";
import { saveEdits } from "./saved-edits.ts";
import { confineUntrusted } from "./untrusted.ts";
import { setUpWorktree } from "./resources/set-up.ts";
import { isDeepStrictEqual } from "node:util";
import { type SandboxLimits, strictest } from "../../../shared/agents/sandbox/settings.ts";
import { hasOwnDirectory } from "../../../services/manager/sandbox/repository.ts";
import { ensureReviewerCopy, removeReviewerCopy, reviewerCopyOf } from "../isolation/reviewer-copy.ts";
import { syncBranch } from "../isolation/transfer.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { Worktree } from "../../../services/manager/host/worktrees.ts";

/** Whom a new worktree belongs to. */
export type Creator = Pick<WorktreeRecord, "owner" | "run" | "sandbox" | "shell" | "target" | "tracksRemote"> &
  Pick<DiffArgs, "review"> & { readonly risk?: DiffArgs["untrusted"]; readonly isForCommand?: boolean };

const NEEDS_REPOSITORY = "check that Git is installed and that the workspace is a repository with at least one commit";
const DELETED_RECORD_TTL_MS = 30 * 86_400_000;

const UNPREPARED = {
  setup: undefined,
  variables: undefined,
  dependencies: undefined,
  builds: undefined,
  copied: undefined,
  leftOut: undefined,
};

const isCheckedOut = ({ path }: Worktree): boolean => existsSync(join(path, ".git"));

/** The newest commit of the branch on which a worktree's work lands. The parts of a step share the result. */
export const targetTip = (git: Git, { repository, path, target }: WorktreeRecord): Promise<string | undefined> =>
  git.recent.read(path, `target ${target}`, () => git.tipOf(repository, target));

function assertSeparable({ name, branch }: Worktree): void {
  if (hasOwnDirectory(branch)) return;
  const message = `the worktree ${name} was created without a sandbox, and its branch ${branch} is stored among others`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "give the sandboxed agent a new worktree");
}

/** Two worktrees that are planned at the same moment can get the same path. */
function assertOwnPath({ name, path }: Worktree, record: WorktreeRecord | undefined): void {
  if (record === undefined || record.name === name) return;
  throw notExecuted(ErrorCode.Conflict, `${path} belongs to another worktree than ${name}`, "repeat the step");
}

/** All the commits of a reviewed pull request are other people's, so a later fix is pushed on top of them. */
function reviewFields(review: Creator["review"]): Pick<WorktreeRecord, "isForReview" | "published"> {
  if (review === undefined) return { isForReview: undefined };
  const { commit, pull } = review;
  const published = pull && { number: pull.number, branch: pull.branch, head: commit, theirs: commit };
  return { isForReview: true, published };
}

export class Worktrees {
  readonly tools: Tools;
  readonly records: WorktreeRecords;
  /** Runs the tasks for one worktree's path one at a time. */
  readonly exclusively = createKeyedQueue();
  /** Set by the code that hosts agents. */
  hasAgent: (path: string) => boolean = () => false;
  readonly #log: Log;
  /** The steps that are using a worktree now. */
  readonly #uses = new Set<{ readonly path: string }>();
  /** The paths that `release` skipped because they were in use, or their teardown had not succeeded. */
  readonly #releaseLater = new Set<string>();

  constructor(tools: Tools, records: WorktreeRecords, log: Log) {
    this.tools = tools;
    this.records = records;
    this.#log = log;
  }

  /** Returns the latest record of a worktree that is in use. */
  recordAt(path: string): WorktreeRecord {
    const record = this.records.get(path);
    if (record === undefined) throw notExecuted(ErrorCode.Internal, `the worktree ${path} has no record`);
    return record;
  }

  isInUse(path: string): boolean {
    return this.hasAgent(path) || [...this.#uses].some((use) => use.path === path);
  }

  /** Chooses a worktree of the repository that contains `directory`. `cwd` is the same directory in that worktree. */
  async plan(
    directory: string,
    name: string,
    run?: string,
    sandbox?: SandboxLimits,
  ): Promise<{ worktree: Worktree; cwd: string }> {
    const { git } = this.tools;
    await this.tools.remotes.prepare();
    const query = ["rev-parse", "--show-toplevel", "--show-prefix", "--verify", "HEAD"];
    const [repository = "", prefix = ""] = (await git.run(directory, query, { next: NEEDS_REPOSITORY })).split("\n");
    const known = await this.#findKnown(repository, name, run);
    const path = known?.path ?? this.#choosePath(await chooseFolder(this.tools, repository), repository, name, run);
    const cwd = join(path, prefix);
    if (known !== undefined && (await git.tipOf(repository, known.branch)) !== undefined) {
      if (sandbox !== undefined) assertSeparable(known);
      return { worktree: Worktree.parse(known), cwd };
    }
    const [parent, rest] = run === undefined ? ["cotal", name] : ["cotal-run", `${run}/${name}`];
    const label = run === undefined ? name : `${run}.${name}`;
    // Git cannot have both a branch `cotal` and a branch `cotal/NAME`.
    const isBlocked = (await git.tipOf(repository, parent)) !== undefined;
    const usual = isBlocked ? `cotal-worktree/${label}` : `${parent}/${rest}`;
    const branch = sandbox === undefined || hasOwnDirectory(usual) ? usual : `cotal-sandbox/${label}/work`;
    return { worktree: { name, branch, path, repository }, cwd };
  }

  /**
   * Returns a worktree's record. That of a deleted one is dropped if the location for worktrees has changed, so that a name
   * which is used again, as by the trial run of `cotal do`, gets the new location.
   */
  async #findKnown(repository: string, name: string, run: string | undefined): Promise<WorktreeRecord | undefined> {
    const find = (): WorktreeRecord | undefined =>
      this.records.find({ worktree: name, run }).find((each) => each.repository === repository);
    const known = find();
    const isUnneeded = known?.state === "deleted" && run === undefined && (known.landed ?? known.landing) === undefined;
    if (!isUnneeded || dirname(known.path) === (await chooseFolder(this.tools, repository))) return known;
    // Another step may have created it again meanwhile.
    if (find() === known && !this.isInUse(known.path)) this.records.forget(known.path);
    return find();
  }

  /**
   * Names the directory of a worktree that has no record. The name has only letters, digits, `_` and `-`, because tools
   * give other characters a meaning: TypeScript takes a directory with a dot for a file.
   */
  #choosePath(folder: string, repository: string, name: string, run: string | undefined): string {
    const directory = run === undefined ? name : `${run}--${name}`;
    const defaultFolder = worktreeFolder(this.tools.root, repository);
    // Another manager of this workspace may have created the worktree. A run's existing one can be named `RUN.NAME`.
    const dotted = join(defaultFolder, `${run}.${name}`);
    if (run !== undefined && existsSync(join(dotted, ".git"))) return dotted;
    const isInDefaultFolder = existsSync(join(defaultFolder, directory, ".git"));
    // Names can contain the separator, so another worktree may have this path.
    const usual = join(isInDefaultFolder ? defaultFolder : folder, directory);
    let path = usual;
    for (let number = 2; this.records.get(path) !== undefined; number += 1) path = `${usual}-${number}`;
    return path;
  }

  /** Whether a planned `cwd` exists in its worktree, or will once that is checked out. */
  async hasDirectory({ path, repository, branch }: Worktree, cwd: string): Promise<boolean> {
    const { git } = this.tools;
    const directory = relative(path, cwd);
    if (directory === "" || existsSync(cwd)) return true;
    const commit = (await git.tipOf(repository, branch)) ?? "HEAD";
    return (await git.run(repository, ["ls-tree", "-d", commit, "--", `./${directory}`])) !== "";
  }

  /** Creates and prepares an agent's worktree, unless that has been done. An existing branch is reused. */
  async ensure(
    worktree: Worktree,
    { caller, args }: SpawnGoal,
    sandbox?: SandboxLimits,
    personas: readonly Persona[] = [],
  ): Promise<void> {
    const creator = { owner: caller.principal.owner, run: args.run, sandbox, shell: this.tools.shellOf(args.persona) };
    await this.exclusively(worktree.path, async () => {
      const record = await this.#ensure(worktree, creator);
      if (reviewerCopyOf(record) !== undefined) return ensureReviewerCopy(this, record, personas);
      if (record.synced !== undefined) this.records.save(record, { hasHadAgent: true });
      // The agent may commit too.
      await wrapHooks(this.tools.git, worktree);
    });
  }

  /** Like `ensure`, and keeps the worktree until `task` has ended. */
  async use<T>(
    worktree: Worktree,
    creator: Creator,
    signal: AbortSignal,
    task: (record: WorktreeRecord) => Promise<T>,
  ): Promise<T> {
    const use = { path: worktree.path };
    this.#uses.add(use);
    try {
      return await this.tools.git.recent.duringStep(use.path, async () =>
        task(await this.exclusively(use.path, () => this.#ensure(worktree, creator, signal))),
      );
    } finally {
      this.#uses.delete(use);
      if (this.#releaseLater.has(use.path)) await this.tryRelease(worktree);
    }
  }

  /**
   * Lets `task` change the files and the branch of a worktree whose work is all in `commit`. After a crash, and unless
   * the task clears `restoreTo`, the worktree returns to that commit. Call it within `exclusively`.
   */
  async temporarily<T>(record: WorktreeRecord, commit: string, task: () => Promise<T>): Promise<T> {
    await saveEdits(this, record, [commit]);
    this.records.save(record, { restoreTo: commit });
    let isInterrupted = true;
    try {
      const result = await task();
      isInterrupted = false;
      return result;
    } finally {
      await this.#restore(record.path, isInterrupted);
    }
  }

  /** Gives the repository the commits of a worktree that is a clone. After a failure, the next step tries again. */
  async trySyncBranch({ path, synced }: WorktreeRecord): Promise<void> {
    if (synced !== undefined) await this.exclusively(path, () => this.#trySync(path));
  }

  /** Returns whether it succeeded. */
  async #trySync(path: string): Promise<boolean> {
    try {
      await syncBranch(this, path);
      return true;
    } catch (err) {
      this.#log.warn("Could not copy a worktree's commits to the workspace", { path, err });
      return false;
    }
  }

  /** Turns a task's linked worktree into a clone if it needs one now, as after a change of `COTAL_MANAGER_ISOLATION`. */
  async #isolate(path: string): Promise<void> {
    const { git, clones } = this.tools;
    const record = this.records.get(path);
    if (clones === undefined || record === undefined || !clones.isRequiredForWorktree(record)) return;
    if (!["checked-out", "ready"].includes(record.state) || !existsSync(path)) return;
    if (record.synced !== undefined && clones.has(path)) return;
    await clones.convert(record);
    this.records.save(record, { synced: record.synced ?? (await git.tipOf(record.repository, record.branch)) });
  }

  /** After an interruption, a person may have edited the files before they are restored. */
  async #restore(path: string, isInterrupted = true): Promise<void> {
    await this.#isolate(path);
    const record = this.records.get(path);
    if (record?.restoreTo === undefined) return;
    const { git } = this.tools;
    if (isCheckedOut(record)) {
      // A worktree that cannot be restored could never be used again.
      const warn = (err: unknown): void => this.#log.warn("Could not save the edits in a worktree", { path, err });
      if (isInterrupted) await saveEdits(this, record, "any-commit").catch(warn);
      await restoreCheckout(git, record, record.restoreTo);
      await moveFiles(git, path, record.aside ?? [], "back");
    } else await git.run(record.repository, ["update-ref", `refs/heads/${record.branch}`, record.restoreTo]);
    this.records.save(record, { restoreTo: undefined, aside: undefined });
  }

  /**
   * Removes what is no longer needed of a worktree that is not in use. If all its work has landed, that is the
   * directory and the branch. Otherwise it is the directory, and only if it has no uncommitted or ignored files.
   * It is torn down in any case.
   */
  release(worktree: Worktree): Promise<void> {
    const { git, teardowns } = this.tools;
    const { path, repository, branch } = worktree;
    return this.exclusively(path, async () => {
      if (this.isInUse(path)) return void this.#releaseLater.add(path);
      this.#releaseLater.delete(path);
      await this.#restore(path);
      const isSynced = await this.#trySync(path);
      const record = this.records.get(path);
      const hasLanded = record?.landed !== undefined && record.landed.commit === (await git.tipOf(repository, branch));
      // This comes first, because what the teardown writes is not work.
      const isKept =
        record?.state !== "disposable" &&
        existsSync(path) &&
        (!isSynced || (await this.#mayHaveWork(record ?? worktree, hasLanded)));
      if (!(await teardowns.runBriefly(path))) return void this.#releaseLater.add(path);
      if (isKept) return;
      // An agent's record can name a worktree that has no record of its own.
      if (record === undefined) await discardCheckout(this.tools, worktree);
      else if (record.state !== "deleted") await this.#delete(record, hasLanded);
    });
  }

  async #mayHaveWork(worktree: Worktree, hasLanded: boolean): Promise<boolean> {
    const { git } = this.tools;
    try {
      if (!isCheckedOut(worktree) || (await git.currentBranch(worktree.path)) !== worktree.branch) return true;
      return !(await isCommitted(git, worktree, hasLanded ? "skip" : "count"));
    } catch (err) {
      this.#log.warn("Could not examine a worktree; keeping it", { path: worktree.path, err });
      return true;
    }
  }

  tryRelease(worktree: Worktree): Promise<void> {
    return this.release(worktree).catch((err: unknown) =>
      this.#log.warn("Could not remove a worktree", { path: worktree.path, err }),
    );
  }

  /** Continues the releases that waited for a teardown. */
  async releasePostponed(): Promise<void> {
    for (const record of [...this.#releaseLater].flatMap((path) => this.records.get(path) ?? [])) {
      const isWaiting = this.isInUse(record.path) || this.tools.reservations.get(record.path) !== undefined;
      if (!isWaiting) await this.tryRelease(record);
    }
  }

  /**
   * Deletes the directory and the branch, with any work in them, and the repository's spare files. Throws, and keeps
   * them, if the teardown fails.
   */
  remove(record: WorktreeRecord): Promise<RemovedWorktree> {
    const { name, path, repository, branch } = record;
    const assertUnused = (): void => {
      if (!this.isInUse(path)) return;
      throw notExecuted(ErrorCode.Conflict, `the worktree ${name} is in use`, "despawn its agents, or cancel its run");
    };
    // The first check avoids waiting for a long `setup`.
    assertUnused();
    return this.exclusively(path, async () => {
      assertUnused();
      await this.tools.teardowns.require(path);
      await this.#trySync(path);
      const commit = await this.tools.git.tipOf(repository, branch);
      await this.tools.spares.removeFor(record);
      await this.#delete(record, true);
      return { branch, commit };
    });
  }

  /** Deletes the directory, and keeps the branch. Call it within `exclusively`, once all the work is committed. */
  async removeDirectory(record: WorktreeRecord): Promise<void> {
    await syncBranch(this, record.path);
    await this.#delete(record, false);
  }

  /** Finishes the removals that a restart interrupted, and forgets worktrees that were deleted long ago. */
  async recover(): Promise<void> {
    for (const record of this.records.all()) {
      if (record.restoreTo !== undefined || this.tools.clones !== undefined) {
        await this.exclusively(record.path, () => this.#restore(record.path)).catch((err: unknown) =>
          this.#log.warn("Could not restore a worktree", { path: record.path, err }),
        );
      }
      if (record.state !== "deleted") {
        if (record.landed !== undefined || record.state === "disposable") await this.tryRelease(record);
      } else if (this.records.get(record.path) === record && Date.now() - record.changedAt > DELETED_RECORD_TTL_MS)
        this.records.forget(record.path);
    }
  }

  /** Counts the commits of the target branch that `commit` lacks. */
  async countBehind(record: WorktreeRecord, commit: string): Promise<number> {
    const { git } = this.tools;
    const tip = await targetTip(git, record);
    if (tip === undefined || tip === commit) return 0;
    return Number(
      await git.aboutCommits(record.repository, [commit, tip], ["rev-list", "--count", `${commit}..${tip}`]),
    );
  }

  async #ensure(worktree: Worktree, creator: Creator, signal?: AbortSignal): Promise<WorktreeRecord> {
    assertOwnPath(worktree, this.records.get(worktree.path));
    await this.tools.teardowns.settle(worktree.path);
    await this.#restore(worktree.path);
    let record = this.records.get(worktree.path);
    const earlier = record?.state === "deleted" ? undefined : record?.sandbox;
    const sandbox = strictest(earlier, creator.sandbox);
    if (sandbox !== undefined && earlier === undefined) {
      assertSeparable(record?.state === "deleted" ? worktree : (record ?? worktree));
      await packObjects(this.tools.git, worktree.repository);
    }
    if (record !== undefined && !isDeepStrictEqual(record.sandbox, sandbox))
      record = this.records.save(record, { sandbox });
    if (record === undefined || !["checked-out", "ready"].includes(record.state) || !isCheckedOut(worktree))
      record = await this.#create(worktree, { ...creator, sandbox }, record);
    // `#create` may have found a linked worktree in its place.
    await this.#isolate(record.path);
    await this.#trySync(record.path);
    await this.tools.clones?.refresh(record);
    const prepare = (reserved: WorktreeRecord): Promise<WorktreeRecord> => this.#prepare(reserved, signal);
    return setUpWorktree(this, record, { prepare, signal, isForCommand: creator.isForCommand === true });
  }

  /** Gives a new checkout its copied files and its dependencies. */
  async #prepare(record: WorktreeRecord, signal: AbortSignal | undefined): Promise<WorktreeRecord> {
    const { git } = this.tools;
    const isAtStart = (await git.tipOf(record.repository, record.branch)) === record.start;
    const isPristine = record.landed === undefined && isAtStart;
    const hasWork = record.run !== undefined && !isAtStart;
    const preparation = await prepareCheckout(this.tools, record, { signal, isPristine, hasWork });
    return this.records.save(record, { ...preparation, state: "ready", prepared: await listIgnored(git, record.path) });
  }

  async #create(worktree: Worktree, creator: Creator, earlier: WorktreeRecord | undefined): Promise<WorktreeRecord> {
    const { git } = this.tools;
    const { path, repository, branch } = worktree;
    const tip = await git.tipOf(repository, branch);
    const isResumed = earlier !== undefined && earlier.state !== "deleted" && tip !== undefined;
    const origin = isResumed ? earlier : { ...(await this.#originOf(repository, tip, creator)), createdAt: Date.now() };
    const { target, tracksRemote, start, createdAt } = origin;
    const { owner, run, forks } = earlier ?? { ...creator, forks: [] };
    const shell = creator.shell ?? (isResumed ? earlier.shell : undefined);
    const trust = { untrusted: creator.risk, isSandboxed: creator.sandbox !== undefined };
    const fields = {
      ...Worktree.parse(worktree),
      ...UNPREPARED,
      outputs: isResumed ? earlier.outputs : undefined,
      ...(!isResumed && reviewFields(creator.review)),
      untrusted: isResumed ? earlier.untrusted : await confineUntrusted(this.tools, repository, trust),
      target,
      tracksRemote,
      start,
      createdAt,
      shell,
      sandbox: creator.sandbox,
    };
    const record: WorktreeRecord = { v: 1, ...fields, owner, run, forks, state: "disposable", changedAt: createdAt };
    if (earlier?.state !== "disposable" && existsSync(path) && readdirSync(path).length > 0) {
      // It exists without this manager's record, as when another manager of this workspace created it.
      if (isCheckedOut(worktree)) return this.records.save(record, { ...fields, state: "ready" });
      throw notExecuted(ErrorCode.FailedPrecondition, `${path} is not a Git worktree`, "move or delete it");
    }
    this.records.save(record, { ...fields, state: "disposable" });
    await discardCheckout(this.tools, worktree);
    const isShared = this.tools.clones?.isRequiredForWorktree(this.recordAt(path)) !== true;
    await addCheckout(this.tools, fields, { branch, start: tip === undefined ? start : undefined, isShared });
    const synced = this.tools.clones?.has(path) === true ? (tip ?? start) : undefined;
    return this.records.save(record, { state: "checked-out", synced });
  }

  /** `tip` is the last commit of the worktree's branch, if that exists already. */
  async #originOf(
    repository: string,
    tip: string | undefined,
    creator: Creator,
  ): Promise<Pick<WorktreeRecord, "target" | "tracksRemote" | "start">> {
    const { git, remotes } = this.tools;
    if (creator.review !== undefined) {
      const { base, pull } = creator.review;
      return { target: pull?.target, tracksRemote: pull && true, start: base };
    }
    const target = creator.target ?? (await remotes.targetOf(repository));
    const tracksRemote = (creator.target === undefined && remotes.isShared(repository)) || creator.tracksRemote;
    const fetched =
      tracksRemote === true ? await newestOf(this.tools, { repository, target, tracksRemote }) : undefined;
    const revision = fetched ?? (target === undefined ? "HEAD" : `refs/heads/${target}`);
    const head = await git.run(repository, ["rev-parse", "--verify", revision], { next: NEEDS_REPOSITORY });
    return {
      target,
      tracksRemote,
      start: tip === undefined ? head : ((await git.mergeBase(repository, head, tip)) ?? tip),
    };
  }

  async #delete(record: WorktreeRecord, withBranch: boolean): Promise<void> {
    const { git } = this.tools;
    const { repository, branch } = record;
    this.records.save(record, { state: "disposable", restoreTo: undefined });
    await removeReviewerCopy(this.tools, record);
    await discardCheckout(this.tools, record);
    const hasBranch = (await git.tipOf(repository, branch)) !== undefined;
    if (hasBranch && withBranch) await withWorktreeList(() => git.run(repository, ["branch", "--quiet", "-D", branch]));
    if (hasBranch && !withBranch) this.records.save(record, { ...UNPREPARED, state: "removed" });
    else this.records.save(record, { ...UNPREPARED, outputs: undefined, state: "deleted" });
  }
}
