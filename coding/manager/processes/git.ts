/** Runs Git in the workspace. Agents can change a repository's settings, so Git gets none of the manager's secrets. */
import { statSync } from "node:fs";
import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import { NESTED_WORKTREE_FOLDER } from "../../../shared/agents/programs/worktree-folder.ts";
import type { Shell } from "../../setup/shell.ts";
import { GIT_PARAMETERS, IDENTITY_VARIABLES, joinParameters } from "../../../shared/agents/programs/git-variables.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { findExecutable } from "../../../shared/agents/programs/find.ts";
import {
  type ConfiguredHook,
  canRunHooks,
  configuredHooksIn,
  disablingParameters,
  supportsConfiguredHooks,
} from "./configured-hooks.ts";
import { withShellsGit, workspaceEnvironment } from "./environment.ts";
import {
  type Attribute,
  type ChangedFile,
  type Commit,
  type ConfigEntry,
  type IndexListing,
  type LineCounts,
  type ListedCommit,
  type Scan,
  type StatusEntry,
  type TreeFile,
  parseAttributes,
  parseChangedFiles,
  parseCommit,
  parseCommitList,
  parseConfig,
  parseIndex,
  parseLineCounts,
  parseRegularFiles,
  parseStatus,
  parseStatusHead,
  splitFields,
} from "./git-output.ts";
import { endOf } from "./output.ts";
import { GIT_TIMEOUT_MS, MAX_OUTPUT_BYTES, type ProcessRequest, type RunProcess } from "./processes.ts";
import { RecentReads } from "./recent-reads.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";

/** Commits are signed separately, in `signing.ts`. */
const SETTINGS = [
  "core.fsmonitor=false",
  // By default, a power cut can lose a new commit or leave its branch empty.
  "core.fsync=added",
  "gc.auto=0",
  "maintenance.auto=false",
  "submodule.recurse=false",
  "commit.gpgSign=false",
];
/** A complete SHA-1 or SHA-256 id, which unlike a name such as `HEAD` always stands for the same files. */
export const OBJECT_ID = /^(?:[\da-f]{40}|[\da-f]{64})$/;
const STATUS = ["status", "--porcelain=v2", "-z", "--no-renames", "--untracked-files=all"];
const FALLBACK_IDENTITY = ["user.name=Cotal", "user.email=agent@cotal.invalid"];
const QUOTED_CHARACTERS = 700;
/** Output that `onStdout` receives is kept only for an error's message. */
const STREAMED_TAIL_BYTES = 16 * 1024;

/** Git commands that change or read the list of worktrees run one at a time, or they could read incomplete files. */
export const withWorktreeList = pLimit(1);

/** The output of `git version`, by the program's path and the time of its installation. */
const versions = new Map<string, string>();

/** What `aboutCommits` has read, by directory and arguments. Each step of a task asks the same about its change. */
const commitFacts = new LRUCache<string, string>({
  maxSize: 4_000_000,
  sizeCalculation: (output, key) => output.length + key.length,
  ttl: 1_800_000,
});

export type GitOptions = Pick<ProcessRequest, "inputFile" | "outputFile" | "onStdout" | "isReadOnly" | "worksOn"> & {
  /** Runs the repository's hooks. In a worktree, also use the wrappers of `../worktrees/hooks.ts`. */
  readonly hooks?: boolean;
  readonly settings?: readonly string[];
  /** Entries to add to `GIT_CONFIG_PARAMETERS`. Unlike `settings`, they also reach a Git that a script starts. */
  readonly parameters?: string;
  /** Further variables of the manager's environment to pass on. */
  readonly variables?: readonly string[];
  /** Further variables, with their values. */
  readonly env?: Readonly<Record<string, string>>;
  readonly input?: string;
  readonly signal?: AbortSignal | undefined;
  /** Exit code 1 means "no" or "none" for this command, and is not an error. */
  readonly isQuery?: boolean;
  /** The advice in the error. */
  readonly next?: string;
};

/** Git, or a program that works with it, failed. */
export class GitError extends CotalError {
  readonly output: string;

  constructor(what: string, output: string, next = "fix the cause and repeat the step") {
    super(ErrorCode.FailedPrecondition, `${what}: ${endOf(output, QUOTED_CHARACTERS)}`, { next });
    this.output = output;
  }
}

/** For `catch`: turns a failure of Git into `undefined`. */
export function unlessGitFails(thrown: unknown): undefined {
  if (!(thrown instanceof GitError)) throw thrown;
}

export class Git {
  readonly recent: RecentReads;
  readonly #run: RunProcess;
  readonly #root: string;
  readonly #variables: ReadVariables;
  readonly #shell: Shell | undefined;
  #lastIndex: { readonly output: string; readonly listing: IndexListing } | undefined;
  #lastTree: { readonly commit: string; readonly files: readonly TreeFile[] } | undefined;

  /** `root` is the directory for worktrees. Several are separated as in `PATH`. */
  constructor(run: RunProcess, root: string, variables: ReadVariables, recent = new RecentReads(), shell?: Shell) {
    this.#variables = variables;
    this.recent = recent;
    this.#run = run;
    this.#root = root;
    this.#shell = shell;
  }

  /** Returns a Git that has the identity and settings of the user's shell in their checkout too, as it has in a worktree. */
  forShell(shell: Shell | undefined): Git {
    return new Git(this.#run, this.#root, this.#variables, this.recent, shell);
  }

  /** Returns the output without its last line break. */
  async run(cwd: string, args: readonly string[], options: GitOptions = {}): Promise<string> {
    return (await this.#git(cwd, args, options)) ?? "";
  }

  /** Returns the entries of a command that has the option `-z`. */
  async list(cwd: string, args: readonly string[], options: GitOptions = {}): Promise<string[]> {
    return splitFields(await this.run(cwd, args, options));
  }

  /** Returns `undefined` if the command exits with 1. */
  query(cwd: string, args: readonly string[]): Promise<string | undefined> {
    return this.#git(cwd, args, { isQuery: true });
  }

  /**
   * For a command whose output depends only on `commits`. If those are complete ids, it runs once. An exit with 1 is not
   * remembered, because a shallow clone may yet get the commits that it lacks.
   */
  async aboutCommits(
    cwd: string,
    commits: readonly string[],
    args: readonly string[],
    options: Pick<GitOptions, "isQuery"> = {},
  ): Promise<string | undefined> {
    if (!commits.every((commit) => OBJECT_ID.test(commit))) return this.#git(cwd, args, options);
    const key = JSON.stringify([cwd, ...args]);
    const output = commitFacts.get(key) ?? (await this.#git(cwd, args, options));
    commitFacts.set(key, output, { noUpdateTTL: true });
    return output;
  }

  /** Returns `undefined` if there is no such commit. */
  commitOf(cwd: string, revision: string): Promise<string | undefined> {
    return this.query(cwd, ["rev-parse", "--quiet", "--verify", `${revision}^{commit}`]);
  }

  async tipOf(cwd: string, branch: string | undefined): Promise<string | undefined> {
    return branch && this.commitOf(cwd, `refs/heads/${branch}`);
  }

  /** Returns `undefined` if `HEAD` is detached. */
  async currentBranch(cwd: string): Promise<string | undefined> {
    return (await this.run(cwd, ["branch", "--show-current"])) || undefined;
  }

  /** Lists the files that differ from `HEAD`, and every untracked file. */
  async status(cwd: string, ...options: string[]): Promise<StatusEntry[]> {
    return parseStatus(await this.run(cwd, [...STATUS, ...options]));
  }

  /** Like `status`, with the ignored files and `HEAD`. The parts of a step share the result. */
  scan(cwd: string): Promise<Scan> {
    return this.recent.read(cwd, "scan", async () => {
      const output = await this.run(cwd, [...STATUS, "--ignored=matching", "--branch", "--no-ahead-behind"]);
      return { ...parseStatusHead(output), entries: parseStatus(output) };
    });
  }

  /** Lists the index without looking at the files. The parts of a step share the result. */
  index(cwd: string): Promise<IndexListing> {
    return this.recent.read(cwd, "index", async () => {
      const output = await this.run(cwd, ["ls-files", "-z", "-v"]);
      // With the same array, callers can reuse what they have derived from it.
      if (this.#lastIndex?.output !== output) this.#lastIndex = { output, listing: parseIndex(output) };
      return this.#lastIndex.listing;
    });
  }

  /** Lists the files that differ between two commits. Without `--find-renames`, a renamed file is deleted and added. */
  async changedFiles(cwd: string, from: string, to: string, ...options: string[]): Promise<ChangedFile[]> {
    const args = ["diff-tree", "-r", "--raw", "-z", ...options, from, to];
    return parseChangedFiles((await this.aboutCommits(cwd, [from, to], args)) ?? "");
  }

  /** Lists the files that differ between a commit and the index. */
  async stagedFiles(cwd: string, from: string): Promise<ChangedFile[]> {
    const args = ["diff-index", "--cached", "--raw", "-z", "--ignore-submodules=none", from];
    return parseChangedFiles(await this.run(cwd, args));
  }

  /** Lists a commit's files, without links and submodules. */
  async regularFiles(cwd: string, commit: string): Promise<readonly TreeFile[]> {
    if (this.#lastTree?.commit === commit) return this.#lastTree.files;
    const files = parseRegularFiles(await this.run(cwd, ["ls-tree", "-r", "-z", "--long", commit]));
    if (OBJECT_ID.test(commit)) this.#lastTree = { commit, files };
    return files;
  }

  /** Lists the attributes of files. Of the `.gitattributes` files, it reads those in the index. */
  async attributes(cwd: string, paths: readonly string[]): Promise<Attribute[]> {
    // Git would otherwise write its answer for each path separately.
    const options = { input: paths.join("\0"), env: { GIT_FLUSH: "0" } };
    return parseAttributes(await this.run(cwd, ["check-attr", "--cached", "--all", "-z", "--stdin"], options));
  }

  async lineCounts(cwd: string, from: string, to: string): Promise<LineCounts[]> {
    const args = ["diff-tree", "-r", "--numstat", "-z", from, to];
    return parseLineCounts((await this.aboutCommits(cwd, [from, to], args)) ?? "");
  }

  /** Lists the paths that have unresolved conflicts. */
  conflicts(cwd: string): Promise<string[]> {
    return this.list(cwd, ["diff", "-z", "--name-only", "--diff-filter=U"]);
  }

  /** Lists the untracked paths that Git does not ignore. A nested repository is one entry, which ends with `/`. */
  untracked(cwd: string, ...options: string[]): Promise<string[]> {
    return this.list(cwd, ["ls-files", "-z", "--others", "--exclude-standard", ...options]);
  }

  /** Lists the settings that apply in `cwd`, or with `--file` those of one file. */
  async config(cwd: string, ...options: string[]): Promise<ConfigEntry[]> {
    return parseConfig(await this.run(cwd, ["config", "-z", "--list", ...options]));
  }

  async supportsConfiguredHooks(): Promise<boolean> {
    const program = gitProgram();
    const key = `${program} ${statSync(program, { throwIfNoEntry: false })?.ctimeMs}`;
    const version = versions.get(key) ?? (await this.run("/", ["version"]));
    versions.set(key, version);
    return supportsConfiguredHooks(version);
  }

  /** Lists the hooks that the settings in `cwd` declare, unless this Git ignores them. */
  async configuredHooks(cwd: string): Promise<ConfiguredHook[]> {
    return (await this.supportsConfiguredHooks()) ? configuredHooksIn(await this.config(cwd)) : [];
  }

  /** Lists the commits that `git rev-list` selects with these arguments. */
  async commits(cwd: string, ...selection: string[]): Promise<ListedCommit[]> {
    return parseCommitList(await this.run(cwd, ["rev-list", "--parents", ...selection]));
  }

  async readCommit(cwd: string, commit: string): Promise<Commit> {
    return parseCommit(await this.run(cwd, ["cat-file", "commit", commit]));
  }

  async treeOf(cwd: string, commit: string): Promise<string> {
    return (await this.aboutCommits(cwd, [commit], ["rev-parse", "--verify", `${commit}^{tree}`])) ?? "";
  }

  async messageOf(cwd: string, commit: string): Promise<string> {
    const args = ["log", "--no-show-signature", "--format=%B", "-1", commit, "--"];
    return ((await this.aboutCommits(cwd, [commit], args)) ?? "").trimEnd();
  }

  /** Returns the messages of the commits that `git log` selects with these arguments. */
  async messages(cwd: string, ...selection: string[]): Promise<string> {
    return (await this.run(cwd, ["log", "--no-show-signature", "--format=%B", ...selection, "--"])).trimEnd();
  }

  /** Returns the subjects of a commit and of those before it, without merges. */
  async subjects(cwd: string, commit: string, count: number): Promise<string[]> {
    const args = ["log", "-z", "--no-show-signature", "--no-merges", `-${count}`, "--format=%s", commit, "--"];
    return splitFields((await this.aboutCommits(cwd, [commit], args)) ?? "");
  }

  async isAncestor(cwd: string, ancestor: string, commit: string): Promise<boolean> {
    const args = ["merge-base", "--is-ancestor", ancestor, commit];
    return (await this.aboutCommits(cwd, [ancestor, commit], args, { isQuery: true })) !== undefined;
  }

  /** Finds the newest ancestor of the first commit that is also an ancestor of one of the others. */
  mergeBase(cwd: string, ...commits: string[]): Promise<string | undefined> {
    return this.aboutCommits(cwd, commits, ["merge-base", ...commits], { isQuery: true });
  }

  /** Returns the settings with which Git can commit, even if the user has configured no identity. */
  async identity(cwd: string): Promise<readonly string[]> {
    try {
      await Promise.all(["AUTHOR", "COMMITTER"].map((role) => this.run(cwd, ["var", `GIT_${role}_IDENT`])));
      return [];
    } catch (thrown) {
      if (thrown instanceof GitError) return FALLBACK_IDENTITY;
      throw thrown;
    }
  }

  /** Runs another program as Git's user. Returns `undefined` if it `isQuery` and exits with 1. */
  async program(
    cwd: string,
    [file = "", ...args]: readonly string[],
    options: GitOptions = {},
    label = file,
  ): Promise<string | undefined> {
    const { input, inputFile, outputFile, onStdout, isReadOnly, worksOn, signal } = options;
    const { variables = [], env: own, parameters, isQuery, next } = options;
    const folderAt = cwd.lastIndexOf(`/${NESTED_WORKTREE_FOLDER}/`);
    const env = {
      ...withShellsGit(workspaceEnvironment(this.#variables, [...IDENTITY_VARIABLES, ...variables]), this.#shell),
      // Some of Git's messages are parsed.
      LANGUAGE: "en",
      GIT_TERMINAL_PROMPT: "0",
      // In a worktree that has lost its `.git` file, Git would otherwise work on a repository around it.
      GIT_CEILING_DIRECTORIES: folderAt < 0 ? this.#root : `${cwd.slice(0, folderAt)}/${NESTED_WORKTREE_FOLDER}`,
      ...own,
    };
    const limits = { timeoutMs: GIT_TIMEOUT_MS, keepBytes: onStdout ? STREAMED_TAIL_BYTES : MAX_OUTPUT_BYTES };
    const result = await this.#run({
      kind: "git",
      file,
      args,
      cwd,
      env,
      variables: parameters ? { [GIT_PARAMETERS]: parameters } : undefined,
      input,
      inputFile,
      outputFile,
      onStdout,
      isReadOnly,
      worksOn,
      signal,
      ...limits,
    });
    const { exitCode, stopped, stdout, stderr } = result;
    if (exitCode === 0) return stdout.text().replace(/\n$/, "");
    if (exitCode === 1 && isQuery === true) return undefined;
    const how = stopped === undefined ? "failed" : `was stopped (${stopped})`;
    throw new GitError(`${label} ${how} in ${cwd}`, stderr.text() || stdout.text() || `exit code ${exitCode}`, next);
  }

  async #git(cwd: string, args: readonly string[], options: GitOptions): Promise<string | undefined> {
    const [subcommand = ""] = args;
    const unwanted = options.hooks !== true && canRunHooks(subcommand) ? await this.configuredHooks(cwd) : [];
    const parameters = joinParameters(options.parameters, disablingParameters(unwanted));
    // `status` may update the times in the index, and so run a hook, but it changes nothing that it reports.
    const isReadOnly = !canRunHooks(subcommand) || subcommand === "status";
    return this.program(cwd, gitCommand(args, options), { ...options, parameters, isReadOnly }, `git ${subcommand}`);
  }
}

/** It is found on the manager's PATH, because a worktree's PATH can have directories that an agent writes. */
export const gitProgram = (): string => findExecutable("git", ".", process.env) ?? "git";

/** Unlike the methods of `Git`, this leaves the hooks in Git's settings on. See `configured-hooks.ts`. */
export function gitCommand(args: readonly string[], { hooks = false, settings = [] }: GitOptions): string[] {
  const all = [...SETTINGS, ...(hooks ? [] : ["core.hooksPath=/dev/null"]), ...settings];
  return [gitProgram(), ...all.flatMap((each) => ["-c", each]), ...args];
}
