/** Which agents need one of a manager's slots, which limit the programs on its machine. */
import type { Persona } from "../files/persona.ts";

/** A manager can also run this many agents that need no slot, for each slot that it has. */
const SLOTLESS_PER_SLOT = 16;
/** The list of a manager's agents must fit in one message. */
const MAX_SLOTLESS = 1000;

export const slotlessCapacity = (capacity: number): number => Math.min(capacity * SLOTLESS_PER_SLOT, MAX_SLOTLESS);

/** Whether one of its MCP servers is a program. */
export const startsServers = ({ mcpServers = {} }: Persona): boolean =>
  Object.values(mcpServers).some((server) => "command" in server);

/** False for a model agent that has no process but the shared one. It needs no slot, and no user of its own. */
export const startsPrograms = (persona: Persona): boolean => persona.agent !== "model" || startsServers(persona);
