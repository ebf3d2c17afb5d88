/** Warns if a project has a command `teardown` that does not say whether it runs after tasks. */
import { agentsOf } from "../../client/agents.ts";
import { isSameRepository } from "../../../shared/workflows/contract/repository-names.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import type { Context } from "./task.ts";

export const SKIPPED_TEARDOWN = {
  message: "the command teardown does not run after tasks, because it lacks the field automatic",
  next: "in cotal.yaml, give it automatic: true if it is meant for worktrees, or automatic: false if only a workflow should call it",
};

export async function warnOfSkippedTeardown({ session, out }: Context, repository: string | undefined): Promise<void> {
  const { managers } = await agentsOf(session).managers();
  const serving = managers.filter((each) => isSameRepository(each.repository ?? "", repository ?? ""));
  if (serving.some(({ skipsTeardown }) => skipsTeardown === true))
    warn(out, SKIPPED_TEARDOWN.message, SKIPPED_TEARDOWN.next);
}
