/** What `cotal space remove` says about the work that it leaves behind. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { printUnlandedWork } from "../../../cli/spaces/removal-report.ts";
import { createRepository, git, writeFiles } from "../../support/changes/repository.ts";

test("a branch is called kept only while it and its repository exist", () => {
  const root = mkdtempSync(join(tmpdir(), "cotal-removal-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [repository, path] = [join(root, "app"), join(root, "fix")];
  createRepository(repository, { "a.txt": "" });
  const record = { branch: "cotal/fix", path, repository, state: "ready" };
  writeFiles(root, { "data/worktrees/a.json": JSON.stringify(record), "fix/draft.txt": "" });
  const report = (): string[] => {
    const lines: string[] = [];
    const out = { lines: (...text) => lines.push(...text), item: (_item, ...text) => lines.push(...text) };
    printUnlandedWork(out, join(root, "data"));
    return lines.map((line) => line.trim());
  };
  const onlyFiles = [expect.stringContaining("may be its only copy"), path];

  expect(report()).toEqual(onlyFiles);
  git(repository, "branch", "cotal/fix");
  expect(report()).toEqual([expect.stringContaining("are kept"), `cotal/fix in ${repository}`, path]);
  writeFiles(repository, { ".git/HEAD": "damaged" });
  expect(report()[0]).toContain("Warning: cannot tell whether the branch cotal/fix still exists");
  rmSync(repository, { recursive: true });
  expect(report()).toEqual(onlyFiles);
  rmSync(path, { recursive: true });
  expect(report()).toEqual([]);
});
