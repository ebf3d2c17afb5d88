/** Asks the manager, before a task starts, whether it could push the result. */
import { agentsOf } from "../../../shared/agents/client/agents.ts";
import { warn } from "../../core/connection/project-notices.ts";
import type { Context, TaskOptions } from "./task.ts";
import { retryWithNotice } from "../../core/connection/slow-space.ts";
import { mayForgeRecover } from "../../../shared/changes/forge/outage.ts";

/** Describes where the change will go, or returns `undefined` if it stays in the workspace. */
export async function checkDestination(
  { session, out }: Pick<Context, "session" | "out">,
  { pr, follow, repository }: TaskOptions,
  persona: string,
): Promise<string | undefined> {
  const agents = agentsOf(session);
  const isPullRequest = pr === true || follow === true;
  if (!isPullRequest && !(await agents.managers()).managers.some(({ pushes }) => pushes)) return undefined;
  const { url, branch, forge, warnings } = await retryWithNotice(out, mayForgeRecover, () =>
    agents.repository(isPullRequest ? { via: "pr", follow: follow === true, persona, repository } : { repository }),
  );
  for (const { message, next } of warnings) warn(out, message, next);
  const what = isPullRequest ? (forge === undefined ? "a pushed branch for" : "a pull request for") : "a push to";
  return `${what} ${branch} of ${url}${follow === true ? ", followed until it is merged or closed" : ""}`;
}
