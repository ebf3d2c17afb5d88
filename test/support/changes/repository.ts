/** A Git repository for tests. */
import { execFileSync } from "node:child_process";
import { mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";

export type Files = Readonly<Record<string, string | Uint8Array>>;

/** Keeps the worktrees of test spaces out of the developer's home directory. */
export const WORKTREE_ROOT = process.env["COTAL_TEST_WORKTREES"] ?? join(tmpdir(), "cotal-test-worktrees");

/** The directory that has a repository's worktrees. Pass `home` if the space has its own home and environment. */
export const worktreesOf = (repository: string, home?: string): string =>
  worktreeFolder(
    home === undefined ? WORKTREE_ROOT : join(home, ".local/share/cotal/worktrees"),
    realpathSync(repository),
  );

export const git = (cwd: string, ...args: string[]): string =>
  execFileSync("git", args, { cwd, encoding: "utf8", stdio: "pipe" }).trimEnd();

export function writeFiles(directory: string, files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content, { mode: String(content).startsWith("#!") ? 0o755 : 0o644 });
  }
}

/** Commits only these files, and returns the commit. */
export function commitFiles(directory: string, files: Files): string {
  writeFiles(directory, files);
  git(directory, "add", "--", ...Object.keys(files));
  git(directory, "commit", "-m", `Write ${Object.keys(files).join(", ")}`);
  return git(directory, "rev-parse", "HEAD");
}

/** Creates a repository with one commit on `main`. */
export function createRepository(directory: string, files: Files = { "README.md": "Test\n" }): void {
  mkdirSync(directory, { recursive: true });
  git(directory, "init", "--initial-branch", "main");
  const settings = { "user.name": "Test", "user.email": "test@example.com", "commit.gpgSign": "false" };
  for (const setting of Object.entries(settings)) git(directory, "config", ...setting);
  commitFiles(directory, files);
}
