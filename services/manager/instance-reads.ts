/** Answers the reads of a `manager-caller` view (§9). They name one instance, and describe no other. */
import type { MANAGER_CLUSTER } from "../../shared/agents/contract/manager.ts";
import type { PersonaInfo } from "../../shared/agents/contract/manager-shapes.ts";
import type { Caller } from "../../shared/core/contract/principals.ts";
import type { Handlers } from "../../shared/endpoints/server/handlers.ts";
import type { HostApi } from "./host-api.ts";
import { refuseExecution } from "./no-execution.ts";
import { directoryInWorkspace } from "./personas/defined.ts";

export type InstanceReads = Pick<Handlers<typeof MANAGER_CLUSTER>, "ps" | "status" | "models" | "resolve-cwd">;

/**
 * `workspace` is undefined if the manager runs no agents. A remote manager has one owner's agents, and so needs no
 * `assertAdmin`.
 */
export function instanceReads(
  local: HostApi,
  workspace: string | undefined,
  assertAdmin?: (caller: Caller) => Promise<void>,
): InstanceReads {
  return {
    ps: async ({ allOwners, ...filter }, { caller }) => {
      const listsAll = allOwners === true && assertAdmin !== undefined;
      if (listsAll) await assertAdmin(caller);
      const agents = await local.list(listsAll ? filter : { ...filter, owner: caller.principal.owner });
      return { agents: agents.toSorted((a, b) => a.spawnedAt - b.spawnedAt), unreachable: [] };
    },
    status: async () => ({ managers: [await local.status(null)], unreachable: [] }),
    models: async (_args, { caller }) => {
      if (workspace === undefined) refuseExecution();
      return { models: modelsOf(await local.personas({ owner: caller.principal.owner })) };
    },
    "resolve-cwd": async ({ cwd }) => ({ cwd: directoryInWorkspace(workspace ?? refuseExecution(), cwd) }),
  };
}

export function modelsOf(personas: readonly PersonaInfo[]): { agent: string; model: string }[] {
  const models = personas.flatMap(({ agent, model }) => (agent && model ? { agent, model } : []));
  return [...new Map(models.map((entry) => [JSON.stringify(entry), entry])).values()];
}
