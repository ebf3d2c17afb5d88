/**
 * Starts the agent of a `spawn` step, however slow or full its manager is.
 *
 * A spawn goal ends as `uncertain` after 30 seconds. The step then follows the agent, or submits another goal if no
 * manager has created it. It also submits another goal once it has waited for a slot.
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
import { awaitSlot, lacksSlot, slotGoalOf } from "./await-slot.ts";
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
  if (first.status === "waiting" || (first.state !== "uncertain" && !lacksSlot(first))) return first;
  const retries = await countRetries(run, requestId);
  const latest = await submit(retries);
  if (latest.status === "waiting" || latest.state === "succeeded") return latest;

  // Only an uncertain goal can have created the agent since. Otherwise the latest goal's own error applies.
  const mayExist = await hasUncertainGoal(run, requestId, retries);
  const agent = mayExist ? await findAgent(run, args.name) : undefined;
  if (agent === undefined && lacksSlot(latest)) {
    const slot = await awaitSlot(
      run,
      { goal: goalOf(requestId, retries), since: first.at, at: latest.at, retries },
      args,
    );
    if (slot === "none") return { ...latest, at: run.host.now() };
    if (slot !== "free") return slot;
    await submit(retries + 1);
    return waiting({ at: run.host.now() });
  }
  if (!mayExist) return latest;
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
  return isOverdue ? { ...(first.state === "uncertain" ? first : latest), at: now } : checkAgain;
}

async function hasUncertainGoal(run: EffectContext, requestId: string, retries: number): Promise<boolean> {
  for (let index = 0; index <= retries; index += 1) {
    const goal = await readGoal(run, goalOf(requestId, index));
    if (goal?.status === "ended" && goal.state === "uncertain") return true;
  }
  return false;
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
  const latest = goalOf(requestId, await countRetries(run, requestId));
  await Promise.all([cancelGoal(run, latest), cancelGoal(run, slotGoalOf(latest))]);
}
