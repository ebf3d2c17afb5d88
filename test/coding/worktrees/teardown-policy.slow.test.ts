/** Which commands named `teardown` run by themselves. `test/upgrade/teardown.long.test.ts` has upgraded projects. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { hasUndecidedTeardown } from "../../../coding/manager/worktrees/resources/teardown-policy.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";
import { type TestWorkspace, openTestWorkspace } from "../support/workspace.ts";

const MARK = 'touch "$COTAL_CHECKOUT/../ran"';
const WITH_ID = `${MARK}; : "$COTAL_WORKTREE_ID"`;

const declare = ({ repository }: TestWorkspace, teardown: unknown) =>
  writeFiles(repository, { "cotal.yaml": JSON.stringify({ commands: { teardown } }) });

/** Removes the worktree `fix`, and returns whether a teardown has run. */
async function isTornDown({ root, worktrees, create }: TestWorkspace): Promise<boolean> {
  await worktrees.remove(worktrees.recordAt(await create("fix")));
  return existsSync(join(root, "ran"));
}

test.each([
  ["is marked", { command: shell(MARK), automatic: true }, true, false],
  ["is marked as a workflow's", { command: shell(WITH_ID), automatic: false }, false, false],
  ["is not marked", shell(MARK), false, true],
  ["is not marked, but uses a worktree's variable", shell(WITH_ID), false, true],
])("a teardown that %s", async (_case, teardown, isAutomatic, isUndecided) => {
  const workspace = newWorkspace({ teardown });
  expect(hasUndecidedTeardown(workspace.worktrees.tools)).toBe(isUndecided);
  expect(await isTornDown(workspace)).toBe(isAutomatic);
});

test("marking a teardown as a workflow's also stops it for a worktree that exists", async () => {
  const workspace = newWorkspace({ teardown: { command: shell(WITH_ID), automatic: true } });
  await workspace.create("fix");
  declare(workspace, { command: shell(WITH_ID), automatic: false });
  expect(await isTornDown(workspace)).toBe(false);
});

test("a worktree that was set up with a teardown is torn down, even if the command is no longer marked", async () => {
  const workspace = newWorkspace({ teardown: { command: shell(MARK), automatic: true } });
  await workspace.create("fix");
  declare(workspace, shell(MARK));
  expect(await isTornDown(workspace)).toBe(true);
});

test("a marked teardown that has run does not make a later, unmarked one run", async () => {
  const first = newWorkspace({ teardown: { command: ["true"], automatic: true } });
  await first.worktrees.remove(first.worktrees.recordAt(await first.create("earlier")));
  first.close();
  declare(first, shell(MARK));
  const restarted = openTestWorkspace(first.root);
  onTestFinished(restarted.close);
  expect(await isTornDown(restarted)).toBe(false);
});

test("no other command can be marked", async () => {
  const { exec } = newWorkspace({ clean: { command: ["true"], automatic: true } });
  await expect(exec("clean")).rejects.toThrow("only the command teardown");
});
