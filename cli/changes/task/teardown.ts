/** Asks once whether the command `teardown` is meant for worktrees, if its manager cannot tell. */
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import { isSameRepository } from "../../../shared/changes/forge/repository-name.ts";
import { saveTeardownChoice } from "../../../shared/changes/worktrees/teardown-choice.ts";
import { isLocal } from "../../agents/team/personas.ts";
import { warn } from "../../core/connection/project-notices.ts";
import { readKey } from "../../workflows/run/keyboard.ts";
import { canAsk } from "./confirm.ts";
import type { Context } from "./task.ts";

export const SKIPPED_TEARDOWN = {
  message: "the command teardown does not run after tasks, because it is not known to be meant for worktrees",
  next: "in cotal.yaml, give it automatic: true if it is, or automatic: false if only a workflow should call it",
};

export async function settleTeardown(context: Context, repository: string | undefined): Promise<void> {
  const { session, target, project, out } = context;
  const { managers } = await agentsOf(session).managers();
  const serving = managers.filter((each) => isSameRepository(each.repository ?? "", repository ?? ""));
  if (!serving.some(({ skipsTeardown }) => skipsTeardown === true)) return;
  // Only the launcher's own manager reads the stored answer.
  const isOwnManager = isLocal(target) && project !== undefined && managers.length === 1;
  const automatic = isOwnManager && canAsk(context) ? await askAboutTeardown(context) : undefined;
  if (automatic === undefined) warn(out, SKIPPED_TEARDOWN.message, SKIPPED_TEARDOWN.next);
  else saveTeardownChoice(launcherPaths(target.state).managed(target.space), { automatic });
}

/** Returns undefined after Ctrl-D. */
async function askAboutTeardown({ out }: Context): Promise<boolean | undefined> {
  out.lines(
    "cotal.yaml has a command named teardown. Cotal can run it after every task, to remove what the task's setup created.",
    "Answer no if it removes anything else, such as a shared environment.",
    "To change your answer later, give the command automatic: true or automatic: false in that file.",
  );
  const question = "Run teardown after every task? [y] yes  [n] no: ";
  const key = await readKey(question, ["y", "n"], new AbortController().signal);
  return key === undefined ? undefined : key === "y";
}
