/** Asks the manager, before a task starts, whether it could push the result. */
import { agentsOf } from "../../client/agents.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import type { Context, TaskOptions } from "./task.ts";
import { retryWithNotice } from "../../../cli/core/connection/slow-space.ts";
import { isUnknownHost, mayForgeRecover } from "../../forge/outage.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { type CotalError, toCotalError } from "../../../shared/core/contract/errors.ts";

const SHORT_RETRY = { retryIf: mayForgeRecover, delay: { baseMs: 500, capMs: 2000, jitter: 0.5 }, timeoutMs: 5000 };

const isKnownHostDown = (error: CotalError): boolean => mayForgeRecover(error) && !isUnknownHost(error);

/** Describes where the change will go, or returns `undefined` if it stays in the workspace. */
export async function checkDestination(
  { session, out }: Pick<Context, "session" | "out">,
  { pr, follow, repository }: TaskOptions,
  persona: string,
): Promise<string | undefined> {
  const agents = agentsOf(session);
  const isPullRequest = pr === true || follow === true;
  const hasPushingManager = async (): Promise<boolean> =>
    (await agents.managers()).managers.some(({ pushes }) => pushes);
  if (!isPullRequest && !(await hasPushingManager())) return undefined;
  const ask = (): ReturnType<typeof agents.repository> =>
    agents.repository(isPullRequest ? { via: "pr", follow: follow === true, persona, repository } : { repository });
  const retryUnknownHost = async (thrown: unknown): ReturnType<typeof ask> => {
    if (!isUnknownHost(toCotalError(thrown))) throw thrown;
    // In a checkout the name is probably mistyped. In a deployment, a forge's container loses its name while it is down.
    return (await hasPushingManager()) ? retryWithNotice(out, mayForgeRecover, ask) : retry(SHORT_RETRY, ask);
  };
  const { url, branch, forge, warnings } = await retryWithNotice(out, isKnownHostDown, ask).catch(retryUnknownHost);
  for (const { message, next } of warnings) warn(out, message, next);
  const what = isPullRequest ? (forge === undefined ? "a pushed branch for" : "a pull request for") : "a push to";
  return `${what} ${branch} of ${url}${follow === true ? ", followed until it is merged or closed" : ""}`;
}
