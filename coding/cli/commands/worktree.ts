/** `cotal run worktree`: lists and removes the Git worktrees that hold work which has not landed. */
import type { Command } from "commander";
import type { WorktreeInfo } from "../../contract/workspace.ts";
import { agentsOf } from "../../client/agents.ts";
import { reportUnreachable, withAgents } from "../../../cli/agents/connect.ts";
import type { Exit } from "../../../cli/core/exit.ts";
import { formatBytes, oneLine, tableWithHeader } from "../../../cli/core/output/text.ts";
import { formatAge, withIsoTimestamps } from "../../../cli/core/output/time.ts";
import { type Invocation, handle } from "../../../cli/program.ts";

export function registerWorktree(run: Command): void {
  const worktree = run.command("worktree").description("List and remove the Git worktrees of runs and agents.");
  handle(worktree.command("list").description("List your worktrees, with their sizes and branches."), list);
  const removeCommand = worktree
    .command("remove <name>")
    .description("Delete a worktree and its branch, including uncommitted work.")
    .option("--run <run>", "the run that the worktree belongs to");
  handle(removeCommand, remove);
}

async function list(invocation: Invocation<object>): Promise<Exit> {
  const { out } = invocation;
  const { worktrees, unreachable } = await withAgents(invocation, (_agents, session) => agentsOf(session).worktrees());
  const rows = worktrees.map((each) => {
    out.item({ kind: "worktree", ...withIsoTimestamps(each, "createdAt") });
    const { worktree, run = "-", branch, inUse, createdAt, path = "-" } = each;
    const age = formatAge(Date.now() - createdAt);
    return [worktree, run, inUse ? "yes" : "no", age, sizeOf(each), oneLine(branch), oneLine(path)];
  });
  const header = ["name", "run", "in use", "age", "size", "branch", "directory"];
  out.lines(...(rows.length === 0 ? ["No worktrees."] : tableWithHeader(header, rows)));
  return reportUnreachable(out, unreachable);
}

function sizeOf({ path, bytes }: WorktreeInfo): string {
  if (path === undefined) return "-";
  return bytes === undefined ? "unknown" : formatBytes(bytes);
}

async function remove(invocation: Invocation<{ run?: string }>, worktree = ""): Promise<void> {
  const ref = { worktree, run: invocation.options.run };
  const { branch, commit } = await withAgents(invocation, (_agents, session) => agentsOf(session).removeWorktree(ref));
  invocation.out.item(
    { kind: "worktree-removed", ...ref, branch, commit },
    `Removed the worktree ${worktree} and the branch ${oneLine(branch)}${commit === undefined ? "" : ` (was ${commit})`}.`,
  );
}
