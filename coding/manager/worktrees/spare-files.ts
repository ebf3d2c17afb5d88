/**
 * Keeps the files of a large checkout that is being deleted, and moves them into the repository's next one. Verifying
 * them takes about as long as writing them, but they need not be deleted and stored again.
 *
 * Invariants
 * 1. Nothing of the earlier checkout's Git directory is used, so neither its index nor its flags or settings matter.
 * 2. A file is used only if the kernel says that it has not changed since Git wrote it, it has the committed size and mode,
 *    nothing converts it, and Git finds the committed content in it. Git writes all the others.
 * 3. Nothing is used if a process could still write to it. After any failure, the new checkout starts empty.
 * 4. A manager has at most one spare directory for each repository. Its record exists whenever it does, and has `times`
 *    only once it has been filled.
 */
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { runnerProgram } from "../../../shared/agents/programs/manager-programs.ts";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { listIfThere, tryReadFile } from "../../../shared/core/files.ts";
import { nodeProgram } from "../../../shared/core/node-program.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import type { ReuseRequest, WantedFile } from "../../../services/manager/runner/reuse/main.ts";
import { ownGitDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { Worktree } from "../../../services/manager/host/worktrees.ts";
import type { Git } from "../processes/git.ts";
import { canHavePlainFiles, listPlainFiles } from "./plain-files.ts";

/** The size of Git's index at about 5,000 files. A smaller checkout is written faster than it can be verified. */
const LARGE_INDEX_BYTES = 512 * 1024;
const KEEP_MS = 7 * 86_400_000;
/** The kernel stamps files with a clock that is up to 10 ms behind. */
const CLOCK_LAG_MS = 25;

const SpareRecord = z.object({
  v: z.literal(1),
  /** Also the name of its file. */
  name: z.string(),
  repository: z.string(),
  path: z.string(),
  /** When its files were checked out, and when its directories were moved. */
  times: z.object({ files: z.number(), directories: z.number() }).optional(),
});
type SpareRecord = z.infer<typeof SpareRecord>;

type Checkout = Pick<Worktree, "repository" | "path">;
export type SpareSettings = {
  readonly data: string;
  readonly root: string;
  readonly log: Log;
  readonly largeIndexBytes?: number | undefined;
};

/** A time that is not before that of any change so far. `Date.now()` rounds down. */
const afterChangesSoFar = (): number => Date.now() + 1;

export class SpareFiles {
  readonly #git: Git;
  readonly #settings: SpareSettings;
  readonly #directory: string;
  readonly #oneAtATime = createKeyedQueue();
  /** When Git had written each large checkout. After a restart that is unknown, so its files are not kept. */
  readonly #writtenAt = new Map<string, number>();

  constructor(git: Git, settings: SpareSettings) {
    this.#git = git;
    this.#settings = settings;
    this.#directory = join(settings.data, "spares");
  }

  /** Moves the usable files into a worktree that has none yet. `git reset --hard` must follow. */
  async moveInto({ repository, path }: Checkout): Promise<void> {
    const isUsable = await this.#attempt(path, async () => {
      if (!(await this.#oneAtATime(repository, () => this.#useSpare({ repository, path })))) return;
      // The new index knows no file's times, so Git reads each file, and accepts it only if it has the committed content.
      await this.#git.run(path, ["update-index", "-q", "--refresh"], { isQuery: true });
    });
    if (!isUsable) await this.#remove(readdirSync(path).flatMap((name) => (name === ".git" ? [] : join(path, name))));
  }

  /** Call this when Git has written a checkout, before anything else runs there. */
  async noteWritten({ path }: Checkout): Promise<void> {
    const writtenAt = afterChangesSoFar();
    const { largeIndexBytes = LARGE_INDEX_BYTES } = this.#settings;
    const indexBytes = statSync(join(ownGitDirectory(path), "index"), { throwIfNoEntry: false })?.size ?? 0;
    if (indexBytes < largeIndexBytes || !(await canHavePlainFiles(this.#git, path))) return;
    await pause(CLOCK_LAG_MS, undefined);
    this.#writtenAt.set(path, writtenAt);
  }

  /** Takes the unchanged directories out of a checkout that is about to be deleted, unless there are spare ones. */
  async keepFrom({ repository, path }: Checkout): Promise<void> {
    const writtenAt = this.#writtenAt.get(path);
    this.#writtenAt.delete(path);
    if (writtenAt === undefined || !existsSync(path)) return;
    await this.#oneAtATime(repository, async () => {
      const name = this.#nameOf(repository);
      const earlier = this.#read(name);
      if (earlier?.times !== undefined) return;
      const folder = worktreeFolder(this.#settings.root, repository);
      const spare: SpareRecord = { v: 1, name, repository, path: join(folder, `.spare-${name}`) };
      await this.#discard(earlier ?? spare);
      const isDone = await this.#attempt(path, async () => {
        this.#save(spare);
        await this.#git.program("/", ["mkdir", spare.path]);
        await this.#move({ from: path, to: spare.path, directoriesAt: writtenAt });
        this.#save({ ...spare, times: { files: writtenAt, directories: afterChangesSoFar() } });
      });
      if (!isDone) await this.#discard(spare);
    });
  }

  /** Deletes the spare files of a checkout's repository, and keeps none of that checkout. */
  async removeFor({ repository, path }: Checkout): Promise<void> {
    this.#writtenAt.delete(path);
    await this.#removeWhere((spare) => spare.repository === repository);
  }

  removeAll(): Promise<void> {
    return this.#removeWhere(() => true);
  }

  /** Deletes what has been unused for a week, and what a crash left incomplete. */
  removeOld(now = Date.now()): Promise<void> {
    return this.#removeWhere(({ times }) => times === undefined || now - times.directories > KEEP_MS);
  }

  /** Returns whether it moved any files. The spare directory is deleted in any case. */
  async #useSpare({ repository, path }: Checkout): Promise<boolean> {
    const spare = this.#read(this.#nameOf(repository));
    if (spare === undefined) return false;
    try {
      this.#save({ ...spare, times: undefined });
      return await this.#moveVerified(spare, path);
    } finally {
      await this.#discard(spare);
    }
  }

  async #moveVerified({ path: from, times }: SpareRecord, to: string): Promise<boolean> {
    if (times === undefined || !(await canHavePlainFiles(this.#git, to))) return false;
    await this.#git.run(to, ["read-tree", "HEAD"]);
    const plain = await listPlainFiles(this.#git, to);
    const wanted = plain.map(({ path, bytes, isExecutable }): WantedFile => [path, bytes, isExecutable]);
    await this.#move({ from, to, directoriesAt: times.directories, files: { at: times.files, wanted } });
    return true;
  }

  /** It runs as Git's user, and outside any sandbox, which would show it only one of the directories. */
  async #move(request: ReuseRequest): Promise<void> {
    const options = { input: JSON.stringify(request), env: { NODE_OPTIONS: "" } };
    await this.#git.program("/", [nodeProgram(), runnerProgram("reuse/main")], options, "moving files");
  }

  /** Returns whether `task` succeeded. Reuse only saves time, so its failure must not fail a step. */
  async #attempt(path: string, task: () => Promise<void>): Promise<boolean> {
    try {
      await task();
      return true;
    } catch (err) {
      this.#settings.log.info("Not reusing the files of a checkout", { path, err });
      return false;
    }
  }

  async #removeWhere(isUnwanted: (spare: SpareRecord) => boolean): Promise<void> {
    for (const name of listIfThere(this.#directory)) {
      const repository = this.#read(name)?.repository;
      if (repository === undefined) continue;
      await this.#oneAtATime(repository, async () => {
        const spare = this.#read(name);
        if (spare !== undefined && isUnwanted(spare)) await this.#discard(spare);
      });
    }
  }

  /** If the directory cannot be deleted, its record stays without `times`, so that `removeOld` tries again. */
  async #discard(spare: SpareRecord): Promise<void> {
    await this.#attempt(spare.path, async () => {
      await this.#remove([spare.path]).catch((thrown: unknown) => {
        this.#save({ ...spare, times: undefined });
        throw thrown;
      });
      rmSync(join(this.#directory, spare.name), { force: true });
    });
  }

  /** The working directory is `/`, because the repository may have been deleted. */
  async #remove(paths: readonly string[]): Promise<void> {
    const remove = shellScript("coding/manager/worktrees/scripts/remove-directories.sh");
    if (paths.length > 0) await this.#git.program("/", ["xargs", "-0", ...remove], { input: paths.join("\0") }, "rm");
  }

  /** Several managers can use one repository, and each trusts only its own times. */
  #nameOf(repository: string): string {
    return digestHex(digestOf(`${this.#settings.data} ${repository}`)).slice(0, 16);
  }

  #read(name: string): SpareRecord | undefined {
    const spare = SpareRecord.safeParse(parseJson(tryReadFile(join(this.#directory, name)) ?? "")).data;
    // An interrupted write leaves a copy under another name.
    return spare?.name === name ? spare : undefined;
  }

  #save(spare: SpareRecord): void {
    writePrivateInSharedFolder(join(this.#directory, spare.name), JSON.stringify(spare));
  }
}
