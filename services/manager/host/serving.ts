/** Decides whether an agent would take a request now. */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { RunnerStatus } from "../runner/control/protocol.ts";
import type { AgentRecord } from "./agent-files.ts";

/** `status` is that of the agent's runner, if one is ready. Returns undefined if the manager cannot tell. */
export function isServing(record: AgentRecord, status: RunnerStatus | undefined): AgentInfo["serving"] {
  const { persona, end, drain, standby, suspension } = record;
  if (end !== undefined || drain !== undefined) return false;
  // Work ends a standby, but a request in a role's queue does not.
  if (standby === "on") return persona.role === undefined && suspension === undefined;
  if (status === undefined || status.state === "stopped" || status.pause !== undefined) return false;
  // There is a `reason` during a pause, an outage, a retry, and a terminal's question.
  if (persona.agent !== "program") return status.state !== "paused" && status.reason === undefined;
  if (status.programSession === undefined) return undefined;
  return persona.role === undefined ? status.programSession !== "closed" : status.programSession === "takes-role";
}
