/** A run's worktree, for the tests of its removal after a week. */
import { expireWorktrees } from "../../../coding/manager/worktrees/expiry.ts";
import { newWorkspace, shell } from "./workspace-fixture.ts";
import type { TestWorkspace } from "./workspace.ts";

export const DAY_MS = 86_400_000;
const SETUP = shell("mkdir -p node_modules && echo installed > node_modules/package && echo KEY=1 > .env");

/** Notices whether the run has ended, and then sweeps as if this many days had passed. */
export async function sweep({ context }: TestWorkspace, days: number): Promise<void> {
  await expireWorktrees(context);
  await expireWorktrees(context, Date.now() + days * DAY_MS);
}

/** Creates the worktree `fix` of the run `run1`, whose setup creates `node_modules` and `.env`. */
export async function newTask() {
  const commands = { setup: SETUP, test: shell("cat node_modules/package a.txt") };
  const workspace = newWorkspace(commands, { ".gitignore": "node_modules\n.env\n*.log\n" });
  await workspace.diff("fix", undefined, { run: "run1" });
  const [{ path, branch }] = workspace.worktrees.records.all();
  return {
    workspace,
    path,
    branch,
    sweepAfter: (days: number) => sweep(workspace, days),
    list: async () => workspace.operations.worktrees({ owner: "owner" }),
  };
}
