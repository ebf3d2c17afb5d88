/**
 * Starts the agent of a `spawn` step, however slow its manager is.
 *
 * A spawn goal ends as `uncertain` after 30 seconds. The step then follows the agent, or submits another goal if no
 * manager has created it.
 *
 * Invariants
 * 1. All of a step's goals ask for the same name, which only one agent can have.
 * 2. Their ids follow from the step's request id, so any host finds the latest.
 */
import { SLOW_START, startOf } from "../../../shared/agents/client/slow-start.ts";
import { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type EffectContext, waiting } from "./effect.ts";
import { type GoalProgress, type GoalStep, advanceGoal, cancelGoal, readGoal } from "./goals.ts";

type Start = {
  readonly requestId: string;
  readonly command: string;
  readonly args: { readonly name?: string | undefined };
};

const goalOf = (requestId: string, retries: number): GoalStep => ({
  endpoint: EndpointName.Manager,
  requestId: retries === 0 ? requestId : digestHex(digestOf(`${requestId} ${retries}`)).slice(0, 40),
});

async function countRetries(run: EffectContext, requestId: string): Promise<number> {
  let retries = 0;
  while ((await readGoal(run, goalOf(requestId, retries + 1))) !== undefined) retries += 1;
  return retries;
}

/** Throws while the agent's manager does not answer, so that the step is retried, and if the agent has ended. */
export async function startAgent(run: EffectContext, { requestId, command, args }: Start): Promise<GoalProgress> {
  const submit = (retries: number): Promise<GoalProgress> =>
    advanceGoal(run, goalOf(requestId, retries), command, args);
  const first = await submit(0);
  if (first.status === "waiting" || first.state !== "uncertain") return first;
  const retries = await countRetries(run, requestId);
  const latest = await submit(retries);
  if (latest.status === "waiting" || latest.state === "succeeded") return latest;

  // Even if the latest goal was refused, an earlier one may have created the agent since.
  const agent = await findAgent(run, args.name);
  const now = run.host.now();
  const checkAgain = waiting({ at: now + SLOW_START.pollMs });
  if (agent === undefined) {
    const isUndecided = latest.state === "uncertain" || latest.error?.code === ErrorCode.AlreadyExists;
    if (!isUndecided) return latest;
    await submit(retries + 1);
    return checkAgain;
  }
  if (startOf(agent) !== "starting") return { status: "ended", state: "succeeded", at: now };
  // The manager limits a start, except that it waits for ever for an SDK program to connect.
  const isOverdue = agent.agent === "program" && agent.pid !== undefined && now >= latest.at + SLOW_START.limitMs;
  return isOverdue ? { ...first, at: now } : checkAgain;
}

async function findAgent(run: EffectContext, name: string | undefined): Promise<AgentInfo | undefined> {
  try {
    return AgentInfo.parse(
      (await (await run.client()).call(EndpointName.Manager, "inspect", { agent: { name } })).data,
    );
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return undefined;
    throw thrown;
  }
}

export async function cancelStart(run: EffectContext, requestId: string): Promise<void> {
  await cancelGoal(run, goalOf(requestId, await countRetries(run, requestId)));
}
