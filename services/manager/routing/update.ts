/**
 * Gives a running agent the current text of its persona.
 *
 * Invariant: its permissions change first. So a refusal changes nothing, and after an interruption the agent still has
 * its earlier version, which makes `cotal team up` repeat the update.
 */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { actorOf } from "../../../shared/agents/contract/substitute-actor.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import { noAgentError } from "../errors.ts";
import type { Found } from "../host-api.ts";
import { type RoutingContext, readName } from "./access.ts";

export async function updateAgent(context: RoutingContext, caller: Caller, found: Found): Promise<AgentInfo> {
  const { agentId, info } = found;
  const by = dotForm(caller.principal);
  // The agent's permissions are limited by its spawner's, so anyone else could give it more than they have themselves.
  if (info.spawnedBy !== by) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `only ${info.spawnedBy}, which spawned ${info.name}, may update it`,
      "use cotal team up for an agent of a team, or despawn it and spawn it again",
    );
  }
  const { version, permissions } = await context.fleet.call(info.manager, "planUpdate", { agentId });
  const row = await readName(context, caller, info);
  if (row.state === "released" || row.agentId !== agentId) throw noAgentError(info.name);
  await context.regrant({ ...permissions, owner: info.owner, actor: actorOf(info), secretDigest: row.secretDigest });
  return context.fleet.call(info.manager, "update", { agentId, version, by });
}
