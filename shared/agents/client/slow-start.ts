/** Follows an agent whose spawn ended as `uncertain`, which happens when it needs more than 30 seconds to start. */
import { retry } from "../../core/async/retry.ts";
import { GOAL_DETAIL } from "../../actions/contract/goal-shapes.ts";
import type { AgentInfo, SpawnArgs } from "../contract/manager-shapes.ts";
import { CotalError, ErrorCode, toCotalError } from "../../core/contract/errors.ts";
import type { AgentControl } from "./agents.ts";

export const SLOW_START = { limitMs: 300_000, pollMs: 1000 } as const;

/**
 * Returns the agent if it is ready, and throws if it has ended. If `inspect` fails, the result is `absent` for
 * `not-found` and otherwise `starting`.
 */
async function checkStart(inspect: Promise<AgentInfo>): Promise<AgentInfo | "starting" | "absent"> {
  const info = await inspect.catch((thrown: unknown) => toCotalError(thrown));
  if (info instanceof CotalError) return info.code === ErrorCode.NotFound ? "absent" : "starting";
  return startOf(info);
}

/** Returns the agent if it is ready, and throws if it has ended. */
export function startOf(info: AgentInfo): AgentInfo | "starting" {
  if (info.ended === undefined) return info.state === "starting" || info.state === "stopping" ? "starting" : info;
  throw new CotalError(ErrorCode.FailedPrecondition, `${info.name} did not start: ${info.ended.reason}`, {
    next: `read cotal logs ${info.name}`,
  });
}

/** Like `agents.spawn`, but if the outcome is uncertain, calls `onSlow` and keeps waiting. */
export async function spawnAndWait(
  agents: AgentControl,
  args: SpawnArgs & { name: string },
  onSlow: () => void,
): Promise<AgentInfo> {
  try {
    return await agents.spawn(args);
  } catch (thrown) {
    const goal = toCotalError(thrown).details.find(({ kind }) => kind === GOAL_DETAIL);
    if (goal?.["state"] !== "uncertain") throw thrown;
    onSlow();
    const agent = await retry(
      {
        until: (found) => typeof found === "object" || found === "absent",
        delay: SLOW_START.pollMs,
        timeoutMs: SLOW_START.limitMs,
      },
      () => checkStart(agents.get({ name: args.name })),
    );
    if (typeof agent === "object") return agent;
    throw thrown;
  }
}
