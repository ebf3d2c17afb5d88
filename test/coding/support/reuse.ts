/** A repository that counts as large, and a comparison of its worktrees with what Git itself checks out. */
import { execSync } from "node:child_process";
import { lstatSync, mkdtempSync, readFileSync, readdirSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { WorkspaceSettings } from "../../../coding/manager/open.ts";
import { type Files, git } from "../../support/changes/repository.ts";
import { newWorkspace } from "./workspace-fixture.ts";

/** No test changes this file, so its inode shows whether the files were reused. */
const WITNESS = "quiet/deep/witness.txt";
const FILES: Files = {
  [WITNESS]: "witness\n",
  "src/a.txt": "aaaa\n",
  "src/run.sh": "#!/bin/sh\n",
  "src/one/inner/x.txt": "1111\n",
  "src/two/inner/x.txt": "2222\n",
  "lib/b.txt": "bbbb\n",
  "lib/inner/c.txt": "cccc\n",
};

export const sh = (cwd: string, script: string): string => execSync(`set -e; ${script}`, { cwd, encoding: "utf8" });

/** A file system can give a new file the inode of a deleted one. */
export function identityOf(checkout: string, file = WITNESS): string {
  const { ino, birthtimeMs } = lstatSync(join(checkout, file));
  return `${ino} ${birthtimeMs}`;
}

function describeTree(root: string): string[] {
  const describe = (path: string): string[] => {
    const location = join(root, path);
    const stats = lstatSync(location);
    const entry = `${path} ${stats.mode.toString(8)}`;
    if (stats.isSymbolicLink()) return [`${entry} ${readlinkSync(location)}`];
    if (stats.isFile()) return [`${entry} ${stats.nlink} ${JSON.stringify(readFileSync(location, "latin1"))}`];
    const names = stats.isDirectory() ? readdirSync(location).toSorted() : [];
    return [entry, ...names.flatMap((name) => (path === "." && name === ".git" ? [] : describe(join(path, name))))];
  };
  return describe(".");
}

export function reusingProject(files: Files = {}, settings: Partial<WorkspaceSettings> = {}) {
  const workspace = newWorkspace({}, { ...FILES, ...files }, "", { largeIndexBytes: 0, ...settings });
  const { root, repository, folder, worktrees } = workspace;
  return {
    ...workspace,
    /** Removes a worktree as the end of a task does, but whatever it contains. */
    finish: (path: string) => worktrees.removeDirectory(worktrees.recordAt(path)),
    spares: () => readdirSync(folder).flatMap((name) => (name.startsWith(".spare-") ? join(folder, name) : [])),
    expectLikeNew: (path: string): void => {
      const fresh = join(mkdtempSync(join(root, "fresh-")), "checkout");
      git(repository, "-c", "core.sparseCheckout=false", "worktree", "add", "--detach", fresh);
      expect(describeTree(path)).toEqual(describeTree(fresh));
      expect(git(path, "ls-files", "-v", "--stage")).toBe(git(fresh, "ls-files", "-v", "--stage"));
      expect(git(path, "status", "--porcelain", "--ignored")).toBe("");
    },
  };
}
