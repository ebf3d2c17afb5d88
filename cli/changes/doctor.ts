/** Reports the disk space of the signed-in user's worktrees. */
import type { WorktreeInfo } from "../../shared/changes/contract/workspace.ts";
import { formatBytes, plural } from "../core/output/text.ts";
import type { Note } from "../spaces/doctor/server-findings.ts";

export function worktreeFindings(worktrees: readonly WorktreeInfo[]): Note[] {
  const unused = worktrees.filter(({ inUse, path }) => !inUse && path !== undefined);
  if (unused.length === 0) return [];
  const sizes = unused.flatMap(({ bytes }) => bytes ?? []);
  const total = formatBytes(sizes.reduce((sum, bytes) => sum + bytes, 0));
  const unmeasured = sizes.length < unused.length ? `, without ${unused.length - sizes.length} not measured yet` : "";
  return [
    {
      check: "worktrees",
      level: "note",
      message: `${plural(unused.length, "worktree")} not in use: ${total}${unmeasured}`,
      next: "see cotal run worktree list; a run's directory is removed a week after it ends, and its branch is kept",
    },
  ];
}
