/** The directory in which a manager creates worktrees. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { defaultWorktreeRoot, visibleWorktreeRoot } from "../../../shared/agents/programs/worktree-folder.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import type { HostSettings } from "../../../services/manager/host/context.ts";

export type WorktreeRoots = {
  /** The directory for worktrees. */
  readonly worktreeRoot: string;
  /** Replaces it for some projects, unless the user chose it. See `location.ts`. */
  readonly visibleRoot?: string | undefined;
};

export const CHOOSE_ROOT =
  "set COTAL_MANAGER_WORKTREES to a writable directory outside the repository, and restart the space";

export function worktreeRootsOf({ worktreeRoot, homes }: HostSettings): WorktreeRoots {
  if (worktreeRoot !== undefined) return { worktreeRoot };
  if (homes === undefined)
    return { worktreeRoot: defaultWorktreeRoot(process.env), visibleRoot: visibleWorktreeRoot(process.env) };
  // Git and the agents run as other users, who cannot enter the manager's home.
  return { worktreeRoot: resolve(homes, "../.worktrees") };
}

/** Returns what `cotal doctor` reports about the directory for worktrees. */
export function rootProblems(workspace: string, root: string): { message: string; next: string }[] {
  if (!existsSync(join(workspace, ".git")) || !isWithin(realPath(workspace), root)) return [];
  return [
    {
      message: `worktrees are created inside the repository, in ${root}, so their tests cannot be confirmed`,
      next: CHOOSE_ROOT,
    },
  ];
}
