/** The names of worktrees' directories. */
import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, test } from "vitest";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { git, writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace } from "../support/workspace-fixture.ts";

const TSC = join(import.meta.dirname, "../../../node_modules/typescript/bin/tsc");
const goalOf = (run?: string) => ({ caller: { principal: { owner: "owner" } }, args: { run } }) as SpawnGoal;

test('TypeScript finds its inputs in the worktree of a run, with "include": ["."]', async () => {
  const { exec } = newWorkspace(
    { tsc: [process.execPath, TSC, "--listFilesOnly"] },
    { "tsconfig.json": '{ "include": ["."] }', "shop.ts": "" },
  );
  const result = await exec("tsc", { worktree: "work", run: "r1" });
  expect(result).toMatchObject({ ok: true, stdout: expect.stringContaining("shop.ts") });
});

test.each(["with", "without"])("a worktree that an earlier release named RUN.NAME opens %s its record", async (has) => {
  const { repository, folder, worktrees, diff, land } = newWorkspace();
  const worktree = { name: "work", branch: "cotal-run/r1/work", path: join(folder, "r1.work"), repository };
  if (has === "with") await worktrees.ensure(worktree, goalOf("r1"));
  else git(repository, "worktree", "add", "-b", worktree.branch, worktree.path);
  writeFiles(worktree.path, { "b.txt": "" });
  const change = await diff("work", "Add b", { run: "r1" });
  expect([change.files, (await land(change)).landed, existsSync(worktree.path)]).toEqual([["b.txt"], true, false]);
});

test("two worktrees never share a directory, even if their names and runs join to the same text", async () => {
  const { repository, worktrees } = newWorkspace();
  const plan = async (name: string, run?: string) => (await worktrees.plan(repository, name, run)).worktree;
  const [first, simultaneous] = [await plan("b--c", "a"), await plan("c", "a--b")];
  await worktrees.ensure(first, goalOf("a"));
  await expect(worktrees.ensure(simultaneous, goalOf("a--b"))).rejects.toThrow("belongs to another worktree");
  const second = await plan("c", "a--b");
  await worktrees.ensure(second, goalOf("a--b"));
  const all = [await plan("b--c", "a"), await plan("c", "a--b"), await plan("a--b--c")];
  expect(all.map(({ path }) => basename(path))).toEqual(["a--b--c", "a--b--c-2", "a--b--c-3"]);
});
