/** Runs Git in the user's checkout. Every command of the CLI that needs Git uses this. */
import { type SpawnSyncReturns, spawnSync } from "node:child_process";

/** No program that the repository's settings name may run, and no shared index may be written. */
const SETTINGS = ["core.fsmonitor=false", "core.hooksPath=/dev/null", "core.splitIndex=false", "commit.gpgSign=false"];
const MAX_OUTPUT_BYTES = 256 * 2 ** 20;
/** The exit code of `git rev-parse --quiet --verify` for a name that does not exist. */
export const NO_SUCH_REVISION = 1;

type Options = { readonly env?: NodeJS.ProcessEnv; readonly input?: string; readonly maxBytes?: number };
/** `status` is null if Git did not start, or was stopped. */
export type GitResult = { readonly status: number | null; readonly stdout: string; readonly stderr: string };

export function runGitForBytes(cwd: string, args: readonly string[], options: Options = {}): SpawnSyncReturns<Buffer> {
  const settings = SETTINGS.flatMap((setting) => ["-c", setting]);
  const { env, input, maxBytes: maxBuffer = MAX_OUTPUT_BYTES } = options;
  return spawnSync("git", ["--no-optional-locks", ...settings, ...args], {
    cwd,
    env: { ...process.env, ...env },
    input,
    maxBuffer,
  });
}

export function runGit(cwd: string, args: readonly string[], options?: Options): GitResult {
  const { status, stdout, stderr, error } = runGitForBytes(cwd, args, options);
  if (error !== undefined) return { status: null, stdout: "", stderr: `git cannot run: ${error.message}` };
  return { status, stdout: stdout.toString(), stderr: stderr.toString() };
}

/** Returns what Git printed, or undefined if its answer is "no" or it failed. */
export function queryGit(cwd: string, ...args: string[]): string | undefined {
  const { status, stdout } = runGit(cwd, args);
  return status === 0 ? stdout.trim() : undefined;
}

/**
 * Returns Git's own reason if it cannot read a directory for another cause than a missing repository or commit. An
 * example is a checkout that belongs to another user.
 */
export function whyGitRefuses(cwd: string): string | undefined {
  const { status, stderr } = runGit(cwd, ["rev-parse", "--quiet", "--verify", "HEAD"], { env: { LANGUAGE: "en" } });
  if (status === 0 || status === NO_SUCH_REVISION || stderr.includes("not a git repository (or any")) return undefined;
  return stderr
    .replace(/^fatal: /, "")
    .replaceAll(/\s+/g, " ")
    .trim();
}
