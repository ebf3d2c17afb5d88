/** Combines the two clients of the `manager` endpoint: that of agents, and that of their changes. */
import { type AgentControl, agentControlOf } from "../../agents/client/agents.ts";
import type { Transport } from "../../agents/client/manager-calls.ts";
import { type WorkspaceControl, workspaceControlOf } from "../../changes/client.ts";

/** Starts and controls your agents on all managers of a space. Requires the capability `spawn`. */
export type Agents = AgentControl & WorkspaceControl;

/**
 * Returns the API for managed agents, acting as the session's actor.
 * @see docs/teams/teams.md#use-the-sdk
 */
export function agentsOf(session: Transport): Agents {
  return { ...agentControlOf(session), ...workspaceControlOf(session) };
}
