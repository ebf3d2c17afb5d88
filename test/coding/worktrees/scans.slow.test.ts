/** In a large repository, a task's time is mostly that of the Git commands that look at every file. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { listIgnored } from "../../../coding/manager/worktrees/extra-files.ts";
import { commitFiles, git, writeFiles } from "../../support/changes/repository.ts";
import { checkedProject } from "../support/checked-project.ts";

const SCANNING = new Set(["status", "add", "commit", "checkout", "clean", "cherry-pick", "rebase", "diff-files"]);
const SCANNING_OPTIONS = new Set(["--hard", "--others", "--deleted", "--modified", "--refresh", "--ff-only"]);

test("the steps of a task scan a tree at most 15 times", async () => {
  const files = { "add.sh": "echo 4\n", "tests/add.sh": 'test "$(sh add.sh)" = 4\n' };
  const { worktrees, diff, edit, land } = checkedProject("sh tests/add.sh", files);
  const run = vi.spyOn(worktrees.tools.git.constructor.prototype, "program");
  // These are the steps of `coding/workflows/do.ts` for a change that is accepted at once.
  await diff("fix", undefined, { check: "test" });
  edit({ "add.sh": "echo $((2 + 2))\n" });
  const change = await diff("fix", "Fix it", { squash: true });
  const tested = await diff("fix", undefined, { reset: change, check: "test" });
  await diff("fix", undefined, { reset: change });
  await diff("fix", "Edit by hand");
  const result = await land(change, { check: "test", squash: true });
  const commands = run.mock.calls.map(([, args]) => args as string[]);
  run.mockRestore();

  expect([tested.evidence?.tests?.after?.reads?.observedBy, result.landed]).toEqual([["access-times"], true]);
  const scans = commands.flatMap(([, ...args]) => {
    const subcommand = args.find((arg, index) => arg !== "-c" && args[index - 1] !== "-c") ?? "";
    return SCANNING.has(subcommand) || args.some((arg) => SCANNING_OPTIONS.has(arg)) ? subcommand : [];
  });
  expect(scans.slice(15)).toEqual([]);
  expect(scans).toContain("status");
});

test("Git is asked only once about two commit ids, and each time about a branch", async () => {
  const { repository, worktrees } = checkedProject("true", {});
  const runner = worktrees.tools.git;
  const first = git(repository, "rev-parse", "HEAD");
  commitFiles(repository, { "b.txt": "" });
  const second = git(repository, "rev-parse", "HEAD");
  const run = vi.spyOn(runner, "program");
  const changedUpTo = async (end) => (await runner.changedFiles(repository, first, end)).map(({ path }) => path);

  expect([await changedUpTo(second), await changedUpTo("main")]).toEqual([["b.txt"], ["b.txt"]]);
  commitFiles(repository, { "c.txt": "" });
  expect([await changedUpTo(second), await changedUpTo("main")]).toEqual([["b.txt"], ["b.txt", "c.txt"]]);
  expect(run).toHaveBeenCalledTimes(3);
});

test("a shallow clone's commit is found to be an ancestor once the clone has the commits between", async () => {
  const { repository, worktrees } = checkedProject("true", {});
  const first = git(repository, "rev-parse", "HEAD");
  commitFiles(repository, { "b.txt": "" });
  const second = git(repository, "rev-parse", "HEAD");
  writeFiles(repository, { ".git/shallow": `${second}\n` });
  expect(await worktrees.tools.git.isAncestor(repository, first, second)).toBe(false);
  rmSync(join(repository, ".git/shallow"));
  expect(await worktrees.tools.git.isAncestor(repository, first, second)).toBe(true);
});

test("an edit that a flag hides from a scan is not tested", async () => {
  const { check, edit, folder } = checkedProject("cat a.txt", {});
  await check();
  git(join(folder, "fix"), "update-index", "--assume-unchanged", "a.txt");
  edit({ "a.txt": "hidden\n", "b.txt": "" });
  expect((await check()).evidence?.tests?.after?.output).toBe("one");
});

test("a listing measures no directory if its caller needs no sizes", async () => {
  const { create, operations } = checkedProject("true", {});
  const path = await create("fix");
  expect(await operations.worktrees({ owner: "owner", sizes: false })).toMatchObject([{ path, bytes: undefined }]);
  await expect.poll(() => operations.worktrees({ owner: "owner" })).toMatchObject([{ bytes: expect.any(Number) }]);
});

test("the ignored entries of a scan include the directories that have nothing else", async () => {
  const { repository, worktrees } = checkedProject("true", { ".gitignore": "*.log\nout\n", "src/a": "" });
  writeFiles(repository, { "src/a.log": "", "out/a/b": "", "only/deep/a.log": "", "mix/a": "", "mix/b.log": "" });
  const expected = ["mix/b.log", "only/", "only/deep/", "only/deep/a.log", "out/", "src/a.log"];
  expect(await listIgnored(worktrees.tools.git, repository)).toEqual(expected);
});
