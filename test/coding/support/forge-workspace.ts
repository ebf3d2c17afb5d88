/** A manager's workspace that uses a forge. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { WorkspaceSettings } from "../../../coding/manager/open.ts";
import { Feedback, type RepositoryArgs } from "../../../coding/contract/forge.ts";
import type { DiffArgs } from "../../../coding/contract/workspace.ts";
import { type Files, writeFiles } from "../../support/changes/repository.ts";
import { openTestWorkspace } from "./workspace.ts";

/** Its worktree is `fix`. */
export function openForgeWorkspace(root: string, settings: Partial<WorkspaceSettings> = {}) {
  const workspace = openTestWorkspace(root, "", { forgePollMs: 100, ...settings });
  onTestFinished(workspace.close);
  const { perform, diff, folder } = workspace;
  const path = join(folder, "fix");
  const seen: string[] = [];
  return {
    ...workspace,
    path,
    check: (args: RepositoryArgs) => perform({ kind: "repository", args }),
    start: (args: Omit<DiffArgs, "worktree"> = {}) => diff("fix", undefined, { via: "pr", ...args }),
    edit: (files: Files, args: Omit<DiffArgs, "worktree"> = {}) => {
      writeFiles(path, files);
      return diff("fix", "Fix it", { squash: true, ...args });
    },
    feedback: async (wakeForNotices = false): Promise<Feedback> => {
      const news = Feedback.parse(await perform({ kind: "feedback", args: { worktree: "fix", seen, wakeForNotices } }));
      seen.push(...[...news.items, ...(news.notices ?? [])].map(({ id }) => id));
      return news;
    },
  };
}
