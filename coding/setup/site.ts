/** Describes a worktree to the code that prepares its dependencies. */
import type { ExecResult } from "../contract/workspace.ts";

export type Variables = Readonly<Record<string, string>>;

/** The value of a variable that a tool needs to be set, but that may be a secret. It never replaces a real value. */
export const PLACEHOLDER = "withheld-by-cotal";

export type RunOptions = {
  /** Default: `Site.directory`. */
  readonly cwd?: string;
  /** Added to the worktree's environment. */
  readonly variables?: Variables;
  readonly input?: string;
  /** Runs outside the worktree's sandbox, in the user's checkout. Only for Cotal's own programs that write `cache`. */
  readonly isUnconfined?: boolean;
};

export type Site = {
  /** The root of the user's checkout. Nothing there may be written, or linked into the worktree. */
  readonly repository: string;
  /** The root of the worktree. */
  readonly path: string;
  /** Where commands run: `path` or a directory in it. */
  readonly directory: string;
  /** A directory outside the worktree that is deleted with it, and that its sandbox may write. */
  readonly scratch: string;
  /** A directory that the repository's worktrees share. A sandbox can only read it. It may not exist yet. */
  readonly cache: string;
  /** The variables of the user's shell. They may name paths in `repository`. */
  readonly shell: Variables;
  readonly isSandboxed: boolean;
  /** Whether no agent's code has been in the worktree, so that what is installed there may be stored in `cache`. */
  readonly isPristine: boolean;
  /** The paths that Git tracks, from `path`. */
  readonly tracked: readonly string[];
  /**
   * Runs a program with an agent's rights, in the worktree's sandbox if it has one. Its environment is `shell`, with
   * each path in `repository` replaced by the same path in the worktree, and with the variables of the last setup.
   */
  readonly run: (command: readonly string[], options?: RunOptions) => Promise<ExecResult>;
};

export type Setup = {
  /** What was done, one short line for each step. */
  readonly steps: readonly string[];
  /** What every later process in the worktree needs. `PATH` has only the directories to put first. */
  readonly variables: Variables;
};

/** The result of a command that failed while it built what the tests need. `build` is that command's line. */
export type BuildFailure = ExecResult & { readonly build: string };

/** Prepares a worktree with one language's tools. Each does nothing in a repository that does not use them. */
export type Ecosystem = {
  /** Matches the names of manifests and lockfiles. */
  readonly files: RegExp;
  readonly variables: (site: Site) => Variables | Promise<Variables>;
  readonly install: (site: Site) => Promise<Partial<Setup>>;
  readonly build?: (site: Site) => Promise<BuildFailure | undefined>;
  /** Returns a sentence for each reason why the tests may have used other code or versions than the worktree's. */
  readonly leaks?: (site: Site, commandLine: readonly string[]) => string[] | Promise<string[]>;
};
