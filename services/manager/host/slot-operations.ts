/** Implements the operations of `host-api.ts` with which a run reserves this manager's slots. */
import type { HostApi, HostArgs, HostResult } from "../host-api.ts";
import type { HostedAgents } from "./agents.ts";
import type { HostContext } from "./context.ts";
import { SAMPLE_MS, repeatMaintenance } from "./maintenance.ts";
import { needsSlot } from "./slotless.ts";
import { planSpawn } from "./spawn-plan.ts";

/** A run whose agents have all been idle for this long is taken to be waiting only for its spawn. */
const BLOCKED_AFTER_MS = 10_000;

export function slotOperations(
  context: HostContext,
  agents: HostedAgents,
): Pick<HostApi, "reserveSlots" | "releaseSlots" | "queueSpawn" | "dequeueSpawn"> {
  const { slots } = agents;
  void repeatMaintenance(context, SAMPLE_MS, () => slots.releaseEnded("all"));
  return {
    reserveSlots: (request) => slots.reserve(request),
    queueSpawn: (args) => queueSpawn(context, agents, args),
    dequeueSpawn: (args) => {
      slots.dequeueSpawn(args);
      return null;
    },
    releaseSlots: ({ run }) => {
      slots.release(run);
      return null;
    },
  };
}

async function queueSpawn(
  context: HostContext,
  { slots, all, roomFor }: HostedAgents,
  { goal, since }: HostArgs<"queueSpawn">,
): Promise<HostResult<"queueSpawn">> {
  const { run = "", name = "" } = goal.args;
  const isQueued = slots.queued().some((each) => "name" in each && each.run === run && each.name === name);
  // This throws if this manager cannot run the persona.
  const planned = isQueued ? undefined : await planSpawn(context, goal);
  if (planned !== undefined && !needsSlot(context, planned)) {
    if (context.capacity === 0) return { slot: "never", ahead: 0 };
    return { slot: roomFor(planned) > 0 ? "free" : "later", ahead: 0 };
  }
  const ahead = slots.queueSpawn({ owner: goal.caller.principal.owner, run, name, since });
  if (slots.freeFor(goal.args) > 0) return { slot: "free", ahead };
  const fillsManager = slots.usage().of(run).inShare >= context.capacity;
  const own = all().filter(({ record }) => record.goal.args.run === run);
  const isBlocked = fillsManager && own.every(({ activeAt }) => performance.now() - activeAt > BLOCKED_AFTER_MS);
  return { slot: isBlocked ? "never" : "later", ahead };
}
