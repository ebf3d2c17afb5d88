/** A Git checkout whose version a test changes, as `git pull` would. */
import { appendFileSync, cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execaSync } from "execa";
import { checkout } from "../../support/programs/documented.ts";

export const git = (root: string, ...args: string[]): string =>
  execaSync("git", ["-c", "user.name=Test", "-c", "user.email=test@example.invalid", ...args], { cwd: root }).stdout;

/** Commits every file, and returns the commit. */
export function commitAll(root: string): string {
  git(root, "init", "--quiet");
  git(root, "add", "--all");
  git(root, "commit", "--quiet", "--message", "A version");
  return git(root, "rev-parse", "HEAD");
}

/** Replaces the committed files with those of this checkout. The deployment's own files stay. */
export function commitThisVersion(root: string): string {
  const current = checkout();
  for (const file of git(root, "ls-files", "-z").split("\0").filter(Boolean)) rmSync(join(root, file));
  cpSync(current.root, root, { recursive: true, verbatimSymlinks: true });
  current.remove();
  return commitAll(root);
}

/** A later version with the same data format. Only the image's last layers change, so it builds quickly. */
export function commitNextVersion(root: string): string {
  appendFileSync(join(root, "Dockerfile"), "ENV NEXT_VERSION=true\n");
  return commitAll(root);
}

export function editFile(root: string, file: string, from: string, to: string): void {
  writeFileSync(join(root, file), readFileSync(join(root, file), "utf8").replace(from, to));
}

/** Returns commands that kill a script and its children once a condition holds, and print its output until then. */
export const killWhen = (script: string, condition: string): string => `setsid ${script} >killed.log 2>&1 &
  trap 'cat killed.log' EXIT
  until ${condition}; do kill -0 $!; sleep 1; done
  kill -KILL -$!`;
