/**
 * The manager's private copy of `COTAL_MANAGER_REPOSITORY`. Agents can edit the workspace's Git settings, hooks and
 * remotes, so only this copy talks to the forge.
 *
 * Invariants
 * 1. A process that can read the token never opens the workspace. Objects pass between the two as plain files, which
 *    the workspace's side reads and writes with an agent's rights, through an inherited descriptor.
 * 2. The token is in no argument, variable or Git setting. A credential helper reads it for the repository's origin only.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import pLimit from "p-limit";
import { readScript } from "../../../shared/core/scripts.ts";
import { parseAssignments, parseRemoteRefs } from "../processes/git-output.ts";
import { Git, type GitOptions, withWorktreeList } from "../processes/git.ts";
import type { RunProcess } from "../processes/processes.ts";
import { type ForgeSettings, readAuthorities, refusal } from "./settings.ts";
import {
  FETCH,
  NETWORK_SETTINGS,
  type Upstream,
  dryRunArguments,
  pullRef,
  pushArguments,
  usesLfs,
} from "./upstream.ts";
import { managersVariables } from "../../../services/manager/variables.ts";

/** The script is in a variable, because Git LFS cannot read a setting that has several lines. */
const HELPER = '!sh -c "$CREDENTIAL_HELPER" sh';
/** The start of a line of `git lfs ls-files --long`, which is `HASH * video.mp4`. */
const LFS_HASH = /^[0-9a-f]{64}(?= )/gm;
const CHECK_ACCESS = "check COTAL_MANAGER_REPOSITORY, the token and its rights, and COTAL_MANAGER_FORGE_CA_FILE";
const NEEDS_LFS = { next: "the repository uses Git LFS, so install git-lfs for the manager" };

type Settings = ForgeSettings & { readonly repository: string; readonly data: string; readonly workspace: string };
type Side = { readonly git: Git; readonly path: string };

const trackingRef = (branch: string): string => `refs/remotes/origin/${branch}`;
const lfsFile = (directory: string, id: string): string => join(directory, id.slice(0, 2), id.slice(2, 4), id);

export class Mirror {
  readonly #settings: Settings;
  readonly #own: Side;
  readonly #shared: Side;
  readonly #transfer: string;
  readonly #oneAtATime = pLimit(1);
  #isOpen = false;

  constructor(settings: Settings, git: Git, run: RunProcess) {
    const path = join(settings.data, "repository.git");
    const env = {
      HOME: path,
      GIT_DIR: path,
      GIT_CONFIG_GLOBAL: "/dev/null",
      GIT_CONFIG_NOSYSTEM: "1",
      GIT_CONFIG_PARAMETERS: undefined,
    };
    const runOwn: RunProcess = (request) => run({ ...request, asManager: true, env: { ...request.env, ...env } });
    this.#settings = settings;
    this.#own = { git: new Git(runOwn, settings.data, managersVariables), path };
    this.#shared = { git, path: settings.workspace };
    this.#transfer = join(path, "transfer");
  }

  /** Returns the branch that tasks start from. */
  async branch(): Promise<string> {
    const { branch, repository } = this.#settings;
    if (branch !== undefined) return branch;
    const listed = await this.#exclusively(() => this.#online("ls-remote", "--symref", "origin", "HEAD"));
    const head = parseRemoteRefs(listed).targets.get("HEAD");
    if (head?.startsWith("refs/heads/") === true) return head.slice("refs/heads/".length);
    throw refusal(`${repository} has no default branch`, "push a first commit, or set COTAL_MANAGER_BRANCH");
  }

  upstream(base: string): Upstream {
    const url = this.#settings.repository;
    return {
      url,
      base,
      remote: "origin",
      pushUrl: url,
      fetch: (branch = base) => this.#exclusively(() => this.#fetchBranch(branch, base)),
      fetchPull: (number) => this.#exclusively(() => this.#fetch(pullRef(number), pullRef(number), base)),
      push: (commit, branch, replaces, beforeWrite) =>
        this.#exclusively(async () => {
          await this.#copyCommits(this.#shared, this.#own, commit, base);
          await this.#uploadLfs(commit, base);
          await beforeWrite?.();
          await this.#online(...pushArguments("origin", commit, branch, replaces));
        }),
      assertWritable: (tip) =>
        this.#exclusively(async () => {
          await this.#online(...dryRunArguments("origin", tip));
        }),
    };
  }

  /** Clones into the workspace, unless that has a commit. It continues an interrupted clone. */
  async clone(): Promise<void> {
    const { git, path } = this.#shared;
    const isCloned = async (): Promise<boolean> =>
      existsSync(join(path, ".git/HEAD")) && (await git.commitOf(path, "HEAD")) !== undefined;
    if (await isCloned()) return;
    const branch = await this.branch();
    await this.#exclusively(async () => {
      if (await isCloned()) return;
      await git.program("/", ["mkdir", "-p", path]);
      const isFirst = !existsSync(join(path, ".git"));
      if (isFirst && readdirSync(path).some((name) => ![".cotal", "lost+found"].includes(name)))
        throw refusal(`cannot clone into ${path}: it has other files`, "empty it, or make it the root of a clone");
      await git.run(path, ["init", "--quiet"]);
      if (isFirst) await git.run(path, ["remote", "add", "origin", this.#settings.repository]);
      const tip = await this.#fetchBranch(branch, branch);
      if (tip === undefined)
        throw refusal(`${this.#settings.repository} has no branch ${branch}`, "check COTAL_MANAGER_BRANCH");
      await withWorktreeList(() => git.run(path, ["checkout", "--quiet", "-B", branch, tip]));
    });
  }

  #exclusively<T>(task: () => Promise<T>): Promise<T> {
    return this.#oneAtATime(async () => {
      if (!this.#isOpen) await this.#open();
      return task().finally(() => rmSync(this.#transfer, { force: true }));
    });
  }

  async #open(): Promise<void> {
    const { git, path } = this.#own;
    mkdirSync(path, { recursive: true, mode: 0o700 });
    // Once a process can start, those of the previous manager are gone, and any lock is stale.
    await git.run(path, ["version"]);
    for (const name of readdirSync(path, { recursive: true, encoding: "utf8" }))
      if (name.endsWith(".lock")) rmSync(join(path, name), { force: true });
    await git.run(path, ["init", "--quiet", "--bare", "--template="]);
    this.#isOpen = true;
  }

  #online(...args: string[]): Promise<string> {
    const { repository: url, forgeTokenFile, forgeCaFile } = this.#settings;
    const { git, path } = this.#own;
    const lfsUrl = url.replace(/(?:\.git)?\/*$/, ".git/info/lfs");
    const authorities = readAuthorities(forgeCaFile);
    if (authorities !== undefined) writeFileSync(join(path, "ca.pem"), authorities);
    const options: GitOptions = {
      settings: [
        ...NETWORK_SETTINGS,
        `remote.origin.url=${url}`,
        // A committed `.lfsconfig` could name another server.
        `lfs.url=${lfsUrl}`,
        `lfs.pushurl=${lfsUrl}`,
        ...(forgeTokenFile === undefined ? [] : [`credential.${new URL(url).origin}.helper=${HELPER}`]),
      ],
      env: {
        CREDENTIAL_HELPER: readScript("coding/manager/forge/scripts/credential-helper.sh"),
        TOKEN_FILE: forgeTokenFile ?? "",
        ...(authorities && { GIT_SSL_CAINFO: join(path, "ca.pem") }),
      },
      next: CHECK_ACCESS,
    };
    return git.run(path, args, options);
  }

  #fetchBranch(branch: string, base: string): Promise<string | undefined> {
    return this.#fetch(`refs/heads/${branch}`, trackingRef(branch), base);
  }

  /** Stores the forge's `remoteRef` as `ref`, in the mirror and in the workspace. */
  async #fetch(remoteRef: string, ref: string, base: string): Promise<string | undefined> {
    const [own, shared] = [this.#own, this.#shared];
    let tip = parseRemoteRefs(await this.#online("ls-remote", "origin", remoteRef)).commits.get(remoteRef);
    if (tip === undefined) return undefined;
    if (tip !== (await own.git.commitOf(own.path, ref))) {
      await this.#online(...FETCH, "origin", `+${remoteRef}:${ref}`);
      await own.git.run(own.path, ["gc", "--auto", "--quiet"], { settings: ["gc.auto=6700", "gc.autoDetach=false"] });
      tip = await own.git.run(own.path, ["rev-parse", "--verify", ref]);
    }
    if (tip === (await shared.git.commitOf(shared.path, ref))) return tip;
    await this.#copyCommits(own, shared, tip, base);
    const head = await shared.git.commitOf(shared.path, "HEAD");
    if (head !== undefined && (await shared.git.query(shared.path, ["merge-base", head, tip])) === undefined)
      throw refusal(
        `${shared.path} is not a clone of ${this.#settings.repository}`,
        "use an empty workspace, or correct COTAL_MANAGER_REPOSITORY",
      );
    await this.#downloadLfs(tip);
    await shared.git.run(shared.path, ["update-ref", ref, tip]);
    return tip;
  }

  async #copyCommits(from: Side, to: Side, commit: string, base: string): Promise<void> {
    const known = await to.git.commitOf(to.path, trackingRef(base));
    const common = known && (await from.git.commitOf(from.path, known));
    const input = `${commit}\n${common === undefined ? "" : `^${common}\n`}`;
    await from.git.run(from.path, ["pack-objects", "--quiet", "--revs", "--stdout"], {
      input,
      outputFile: this.#transfer,
    });
    const receive = common === undefined ? ["index-pack", "--stdin"] : ["unpack-objects", "-q"];
    await to.git.run(to.path, [...receive, ...(to === this.#own ? ["--strict"] : [])], { inputFile: this.#transfer });
  }

  /** Lists the hashes of a commit's LFS files. */
  async #lfsIds(commit: string): Promise<string[]> {
    const listed = await this.#own.git.run(this.#own.path, ["lfs", "ls-files", "--long", commit], NEEDS_LFS);
    return [...new Set(listed.match(LFS_HASH))];
  }

  async #sharedLfsDirectory(): Promise<string> {
    const { git, path } = this.#shared;
    return parseAssignments(await git.run(path, ["lfs", "env"], NEEDS_LFS)).get("LocalMediaDir") ?? "";
  }

  async #downloadLfs(commit: string): Promise<void> {
    const [own, { git, path }] = [this.#own, this.#shared];
    if (!(await usesLfs(own.git, own.path, commit))) return;
    await git.run(path, ["lfs", "install", "--local", "--skip-repo", "--force"], NEEDS_LFS);
    const directory = await this.#sharedLfsDirectory();
    await this.#online("lfs", "fetch", "origin", commit);
    for (const id of await this.#lfsIds(commit)) {
      // `clean` stores its input under its hash.
      if (!existsSync(lfsFile(directory, id)))
        await git.run(path, ["lfs", "clean"], { inputFile: lfsFile(join(own.path, "lfs/objects"), id) });
    }
  }

  async #uploadLfs(commit: string, base: string): Promise<void> {
    const [{ git, path }, shared] = [this.#own, this.#shared];
    if (!(await usesLfs(git, path, commit))) return;
    const directory = await this.#sharedLfsDirectory();
    for (const each of await git.commits(path, commit, "--not", trackingRef(base))) {
      for (const id of await this.#lfsIds(each.id)) {
        // The push fails if the forge lacks such a file too.
        if (existsSync(lfsFile(join(path, "lfs/objects"), id)) || !existsSync(lfsFile(directory, id))) continue;
        await shared.git.program(shared.path, ["cat", "--", lfsFile(directory, id)], { outputFile: this.#transfer });
        await git.run(path, ["lfs", "clean"], { inputFile: this.#transfer });
      }
    }
    await this.#online("lfs", "push", "origin", commit);
  }
}
