/**
 * The handler of `attach`. The caller must be an admin, or share the agent's owner and have the capability `approve`.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import { ATTACH_CLUSTER } from "../../../shared/agents/contract/attach.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { type RoutingContext, locate } from "../routing/access.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export function attachHandlers(context: RoutingContext): HandlerTable {
  return handlersOf(ATTACH_CLUSTER, {
    attach: async ({ agent, userKey }, { caller, from }) => {
      const { agentId, info } = await locate(context, caller, agent);
      await assertMayAttach(context, caller, info.owner);
      const answer = await context.fleet.call(info.manager, "attach", {
        agentId,
        userKey,
        holder: { id: from, lifecycleUid: caller.uid },
      });
      // Narrowing a grant closes the sessions that exist by then. Check again, in case this one was still opening.
      await assertMayAttach(context, caller, info.owner);
      return answer;
    },
  });
}

async function assertMayAttach({ state }: RoutingContext, caller: Caller, owner: string): Promise<void> {
  const held = (await state.capabilitiesOf(caller)) ?? [];
  if (held.includes(Scope.Admin) || (owner === caller.principal.owner && held.includes(CapabilityName.Approve))) return;
  throw notExecuted(ErrorCode.PermissionDenied, "attaching needs the capability approve", "ask the operator for it");
}
