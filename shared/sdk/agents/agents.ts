/** The client of the `manager` endpoint. The package exports the application's version, which has more methods. */
import { type AgentControl, agentControlOf } from "../../agents/client/agents.ts";
import type { Transport } from "../../agents/client/manager-calls.ts";

/** Starts and controls your agents on all managers of a space. Requires the capability `spawn`. */
export type Agents = AgentControl;

/**
 * Returns the API for managed agents, acting as the session's actor.
 * @see docs/teams/teams.md#use-the-sdk
 */
export function agentsOf(session: Transport): Agents {
  return agentControlOf(session);
}
