/** What a step discards from a worktree is saved first, because a person may have written it. */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { commitFiles, git, writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";

test.each([false, ...(TESTS_SANDBOX ? [true] : [])])(
  "reset saves the edits and the commits that it discards (sandbox: %s)",
  async (sandbox) => {
    const workspace = newWorkspace({}, { "gone.txt": "old\n" });
    const { repository } = workspace;
    writeFiles(workspace.root, { "personas/coder.md": `---\nagent: scripted\nsandbox: ${sandbox}\n---\n` });
    await workspace.diff("work", undefined, { persona: "coder" });
    const path = join(workspace.folder, "work");
    writeFiles(path, { "a.txt": "two\n" });
    const change = await workspace.diff("work", "Work", { squash: true });
    const reset = async () => (await workspace.diff("work", undefined, { reset: change })).saved;
    expect(await reset()).toBeUndefined();

    writeFiles(path, { "a.txt": "by hand\n", "new/b.txt": "new\n", ".env": "ignored\n" });
    rmSync(join(path, "gone.txt"));
    const [edits] = await reset();
    expect(git(repository, "diff", "--name-status", change.commit, edits)).toBe("M\ta.txt\nD\tgone.txt\nA\tnew/b.txt");
    expect(git(repository, "show", `${edits}:a.txt`)).toBe("by hand");
    expect([readFileSync(join(path, "a.txt"), "utf8"), existsSync(join(path, "new/b.txt"))]).toEqual(["two\n", false]);

    commitFiles(path, { "c.txt": "committed\n" });
    const byHand = git(path, "rev-parse", "HEAD");
    expect(await reset()).toEqual([byHand]);
    expect(git(repository, "log", "--walk-reflogs", "--format=%H", "cotal/saved")).toBe(`${byHand}\n${edits}`);
  },
);

test("an edit during the tests is saved, but what the tests always write is not", async () => {
  const workspace = newWorkspace({ test: shell("echo log > out.txt; ! test -f edit.txt || echo by hand > a.txt") });
  await workspace.diff("work", undefined, { check: "test" });
  const path = join(workspace.folder, "work");
  writeFiles(path, { "other.txt": "work\n" });
  expect((await workspace.diff("work", "Work", { check: "test" })).saved).toBeUndefined();

  writeFiles(path, { "edit.txt": "work\n" });
  const { commit, saved } = await workspace.diff("work", "More", { check: "test" });
  expect(git(workspace.repository, "diff", "--name-only", commit, saved[0])).toBe("a.txt");
  expect(git(workspace.repository, "show", `${commit}:a.txt`)).toBe("one");
});
