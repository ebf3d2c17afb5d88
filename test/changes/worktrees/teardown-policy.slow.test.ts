/** Which commands named `teardown` run by themselves. `test/upgrade/teardown.long.test.ts` has upgraded projects. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { hasUndecidedTeardown } from "../../../services/manager/changes/worktrees/resources/teardown-policy.ts";
import { saveTeardownChoice } from "../../../shared/changes/worktrees/teardown-choice.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";
import { type TestWorkspace, openTestWorkspace } from "../support/workspace.ts";

const MARK = 'touch "$COTAL_CHECKOUT/../ran"';
const WITH_ID = `${MARK}; : "$COTAL_WORKTREE_ID"`;
const FILES = {
  "drop.sh": WITH_ID,
  "destroy.sh": MARK,
  "package.json": JSON.stringify({ scripts: { drop: "sh drop.sh", inline: WITH_ID, destroy: MARK } }),
};

const declare = ({ repository }: TestWorkspace, teardown: unknown) =>
  writeFiles(repository, { "cotal.yaml": JSON.stringify({ commands: { teardown } }) });

/** Removes the worktree `fix`, and returns whether a teardown has run. */
async function isTornDown({ root, worktrees, create }: TestWorkspace): Promise<boolean> {
  await worktrees.remove(worktrees.recordAt(await create("fix")));
  return existsSync(join(root, "ran"));
}

test.each([
  ["uses a variable", shell(WITH_ID), true, false],
  ["runs a file that uses one", ["sh", "drop.sh"], true, false],
  ["runs a package's script that uses one", ["npm", "run", "inline"], true, false],
  ["runs such a file through a package's script", ["npm", "run", "drop"], true, false],
  ["is marked", { command: shell(MARK), automatic: true }, true, false],
  ["is marked as a workflow's", { command: shell(WITH_ID), automatic: false }, false, false],
  ["uses no variable", ["sh", "destroy.sh"], false, true],
  ["runs another script of the package", ["npm", "run", "destroy"], false, true],
  ["selects one purpose of a file", ["sh", "drop.sh", "production"], false, true],
])("a teardown that %s", async (_case, teardown, isAutomatic, isUndecided) => {
  const workspace = newWorkspace({ teardown }, FILES);
  expect(hasUndecidedTeardown(workspace.worktrees.tools)).toBe(isUndecided);
  expect(await isTornDown(workspace)).toBe(isAutomatic);
});

test.each([true, false])("the user's answer %s decides about an unmarked teardown", async (automatic) => {
  const workspace = newWorkspace({ teardown: shell(MARK) });
  saveTeardownChoice(workspace.context.data, { automatic });
  expect(hasUndecidedTeardown(workspace.worktrees.tools)).toBe(false);
  expect(await isTornDown(workspace)).toBe(automatic);
});

test("marking a teardown as a workflow's also stops it for a worktree that exists", async () => {
  const workspace = newWorkspace({ teardown: shell(WITH_ID) });
  await workspace.create("fix");
  declare(workspace, { command: shell(WITH_ID), automatic: false });
  expect(await isTornDown(workspace)).toBe(false);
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
