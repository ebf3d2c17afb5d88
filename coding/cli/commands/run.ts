/** The subcommands of `cotal run` for tasks and plans. */
import type { Command } from "commander";
import { registerPlan } from "../plan/command.ts";
import { registerTaskTriggers } from "../triggers/commands.ts";
import { registerDiff } from "./diff.ts";
import { registerWorktree } from "./worktree.ts";

export function extendRun(run: Command): void {
  registerPlan(run);
  registerDiff(run);
  registerWorktree(run);
  for (const command of run.commands) if (command.name() === "trigger") registerTaskTriggers(command);
}
