/** A worktree's id, ports and teardown. `teardown.slow.test.ts` has the failures and crashes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { commitFiles, git, writeFiles } from "../../support/changes/repository.ts";
import { newServices } from "../support/services.ts";
import { newWorkspace } from "../support/workspace-fixture.ts";

test("a worktree and landing's copy each have an id and ports, and are torn down after landing", async () => {
  const services = newServices();
  const { repository, create, diff, land } = newWorkspace(services.commands);
  writeFiles(repository, { ".git/hooks/pre-commit": `#!/bin/sh\n${services.scriptFor("hook")}\n` });
  writeFiles(await create("fix"), { "b.txt": "work" });
  const change = await diff("fix");
  git(repository, "commit", "--no-verify", "--allow-empty", "--message=Move the branch");
  expect(services.databases()).toHaveLength(1);

  expect(await land(change, { check: "test" })).toMatchObject({ landed: true, checked: true });
  const [own, , copy] = services.calls();
  expect(services.calls()).toEqual([
    { ...own, name: "setup" },
    { ...own, name: "hook" },
    { ...copy, name: "setup" },
    { ...copy, name: "test" },
    { ...copy, name: "teardown" },
    { ...own, name: "teardown" },
  ]);
  expect(own.id).toMatch(/^cotal[0-9a-f]{16}$/);
  expect(copy.id).not.toBe(own.id);
  expect(own.ports[1] - own.ports[0]).toBe(9);
  expect(Math.abs(copy.ports[0] - own.ports[0])).toBeGreaterThan(9);
  expect(services.databases()).toEqual([]);
});

test("a kept worktree is torn down, and set up again without losing its uncommitted work", async () => {
  const services = newServices();
  const { repository, worktrees, create, diff, exec } = newWorkspace(services.commands);
  commitFiles(repository, { lockfile: "locked" });
  const path = await create("fix");
  writeFiles(path, { "a.txt": "edited", "b.txt": "new" });
  await worktrees.release(worktrees.recordAt(path));
  expect(services.databases()).toEqual([]);

  services.inject("after-setup", "echo changed > lockfile; touch generated");
  expect(await exec("test", { worktree: "fix" })).toMatchObject({ ok: true, stdout: "editednew" });
  expect(services.names()).toEqual(["setup", "teardown", "setup", "test"]);
  expect(new Set(services.calls().map(({ id }) => id)).size).toBe(1);
  expect((await diff("fix")).files).toEqual(["a.txt", "b.txt"]);
  expect(readFileSync(join(path, "lockfile"), "utf8")).toBe("locked");
});
