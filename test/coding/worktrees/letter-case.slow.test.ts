/** Renames that change only the case of letters, in a repository that has `core.ignoreCase`, as on a Mac. */
import { existsSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type Files, git, writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace } from "../support/workspace-fixture.ts";

async function started(files: Files) {
  const workspace = newWorkspace({}, files);
  const { repository, folder, diff } = workspace;
  git(repository, "config", "core.ignoreCase", "true");
  await diff("fix");
  const path = join(folder, "fix");
  return {
    ...workspace,
    path,
    /** Some file systems that ignore case need the step in between. */
    rename: (from: string, to: string): void => {
      renameSync(join(path, from), join(path, "moving"));
      renameSync(join(path, "moving"), join(path, to));
    },
    namesIn: (commit: string) => git(repository, "ls-tree", "-r", "--name-only", commit).split("\n"),
  };
}

test("a file and a directory land with their new names", async () => {
  const { repository, path, rename, diff, land, namesIn } = await started({ "Readme.md": "a", "src/x.js": "b" });
  rename("Readme.md", "README.md");
  rename("src", "Src");
  writeFiles(path, { "Src/new.js": "c" });
  const change = await diff("fix", "Rename", { squash: true });
  const names = namesIn(change.commit).filter((name) => /^(readme|src)/i.test(name));
  expect(names).toEqual(["README.md", "Src/new.js", "Src/x.js"]);
  expect(await land(change)).toMatchObject({ landed: true });
  expect(readdirSync(repository)).toEqual(expect.arrayContaining(["README.md", "Src"]));
  expect(git(repository, "status", "--porcelain")).toBe("");
});

test("a later round can edit a renamed file, and rename it back", async () => {
  const { path, rename, diff } = await started({ "Readme.md": "a" });
  rename("Readme.md", "README.md");
  expect((await diff("fix", "Rename", { squash: true })).files).toContain("README.md");
  rename("README.md", "Readme.md");
  writeFiles(path, { "Readme.md": "b" });
  expect((await diff("fix", "Edit", { squash: true })).files).toEqual(["Readme.md"]);
});

test("a second file with such a name replaces the first only on a disk that cannot have both", async () => {
  const { path, diff, namesIn } = await started({ "notes.md": "a" });
  const hasBoth = !existsSync(join(path, "NOTES.md"));
  writeFiles(path, { "NOTES.md": "b" });
  const { commit } = await diff("fix", "Add", { squash: true });
  expect(namesIn(commit).filter((name) => /^notes/i.test(name))).toEqual(
    hasBoth ? ["NOTES.md", "notes.md"] : ["notes.md"],
  );
});

test("a repository with two spellings of a directory has no change by itself", async () => {
  const { repository, diff } = newWorkspace({}, { "docs/a.md": "a" });
  git(repository, "config", "core.ignoreCase", "true");
  const blob = git(repository, "rev-parse", "HEAD:docs/a.md");
  git(repository, "update-index", "--add", "--cacheinfo", `100644,${blob},Docs/b.md`);
  git(repository, "commit", "--quiet", "-m", "Add the second spelling");
  expect((await diff("fix", "Nothing", { squash: true })).files).toEqual([]);
});
