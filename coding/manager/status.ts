/** What a manager's status says about its workspace, for `cotal doctor`. */
import type { ManagerInfo } from "../../shared/agents/contract/manager-shapes.ts";
import { realPath } from "../../shared/agents/sandbox/mounts.ts";
import { repositoryName } from "../../shared/workflows/contract/repository-names.ts";
import type { Problem } from "./forge/remotes.ts";
import type { WorkspaceSettings } from "./open.ts";
import { MAX_PROBLEMS, declaredCommands } from "./processes/declared-commands.ts";
import { measureDisk } from "./waits/disk.ts";
import { hasUndecidedTeardown } from "./worktrees/resources/teardown-policy.ts";
import { rootProblems } from "./worktrees/root.ts";

/** The problems that cannot be found from the settings and the files alone. */
export type KnownProblems = Partial<Record<"teardown" | "forge" | "takeover" | "isolation", Problem[]>>;

export function workspaceStatus(
  settings: WorkspaceSettings,
  { teardown = [], forge = [], takeover = [], isolation = [] }: KnownProblems,
): Partial<ManagerInfo> {
  const { workspace, worktreeRoot, repository } = settings;
  const commands = declaredCommands(settings);
  const problems = [...rootProblems(workspace, realPath(worktreeRoot)), ...teardown, ...commands.problems()];
  const diskProblems = [...measureDisk(settings).problems];
  return {
    ...(problems.length > 0 && { commandProblems: problems.slice(0, MAX_PROBLEMS) }),
    ...(hasUndecidedTeardown({ commands }) && { skipsTeardown: true }),
    ...(repository !== undefined && { pushes: true, repository: repositoryName(repository) }),
    ...(forge.length > 0 && { forgeProblems: forge }),
    ...(diskProblems.length > 0 && { diskProblems }),
    ...(takeover.length > 0 && { takeoverProblems: takeover.slice(0, MAX_PROBLEMS) }),
    ...(isolation.length > 0 && { isolationProblems: isolation }),
  };
}
