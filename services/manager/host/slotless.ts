/** Model agents that start no program need no slot, and have a much higher limit of their own. */
import { slotlessCapacity, startsPrograms } from "../../../shared/agents/programs/slots.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import type { HostContext } from "./context.ts";

/** A switch to a fallback cannot wait for a slot, and an environment has one slot because it runs one agent. */
export const needsSlot = ({ environment }: HostContext, { persona, fallback }: AgentRecord): boolean =>
  environment !== undefined ||
  startsPrograms(persona) ||
  fallback?.fallbacks.some((next) => startsPrograms(next.persona)) === true;

export const inSlots = (agents: readonly Agent[]): Agent[] =>
  agents.filter(({ context, record }) => needsSlot(context, record));

/** How many more agents without a slot may be spawned. Those on standby do not count, and never wait to leave it. */
export function slotlessRoom(context: HostContext, agents: readonly Agent[]): number {
  const running = agents.filter(({ record }) => !needsSlot(context, record) && record.standby !== "on");
  return Math.max(0, slotlessCapacity(context.capacity) - running.length);
}
