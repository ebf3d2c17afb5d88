/** A checkout and its worktree, for the parts of the setup that need no manager. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { Site } from "../../../coding/setup/site.ts";
import { type Files, createRepository, git, writeFiles } from "../../support/changes/repository.ts";

/** `ROOT` in a file stands for the directory that holds the checkout and the worktree. */
export function newSite(files: Files, untracked: Files = {}) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-setup-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [repository, path] = [join(root, "checkout"), join(root, "worktree")];
  const texts = Object.entries(files).map(([name, text]) => [name, String(text).replaceAll("ROOT", root)]);
  createRepository(repository, Object.fromEntries(texts));
  git(repository, "worktree", "add", path);
  writeFiles(repository, untracked);
  const commands: string[] = [];
  const site: Site = {
    repository,
    path,
    directory: path,
    scratch: join(root, "scratch"),
    cache: join(root, "cache"),
    shell: { PATH: process.env["PATH"] ?? "", HOME: root },
    isSandboxed: false,
    isPristine: true,
    tracked: Object.keys(files),
    run: async ([file = "", ...args], { cwd = path, input, variables } = {}) => {
      commands.push(file);
      const env = { ...site.shell, ...variables };
      const { status, stdout, stderr } = spawnSync(file, args, { cwd, input, env, encoding: "utf8" });
      return { ok: status === 0, exitCode: status, stdout, stderr };
    },
  };
  return { ...site, root, commands };
}
