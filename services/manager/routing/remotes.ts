/** Finds, lists and removes remote managers. A user sees only their own, and the operator sees all. */
import { LIFECYCLE_UID } from "../../../shared/core/contract/grammar.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { type AuthorityRow, isInForce } from "../../../shared/identity/rows/authorities.ts";
import type { RemoteManager, RemoveAnswer } from "../../../shared/agents/contract/remote.ts";
import { retireAndReleaseName } from "../host/claims.ts";
import { type RoutingContext, actsForAgent } from "./access.ts";

export const noManagerError = (name: string): CotalError =>
  notExecuted(ErrorCode.NotFound, `you have no manager named ${name}`, "list yours with cotal manager list");

async function visibleRemotes({ state, systemOwner }: RoutingContext, owner: string): Promise<AuthorityRow[]> {
  return (await state.remotes()).filter(
    (remote) => remote.state !== "revoked" && [remote.owner, systemOwner].includes(owner),
  );
}

async function findRemote(context: RoutingContext, owner: string, wanted: string): Promise<AuthorityRow | undefined> {
  const visible = await visibleRemotes(context, owner);
  const matches = visible.filter(({ name }) => name === wanted);
  const byId = visible.find(({ instanceId }) => instanceId === wanted);
  if (byId !== undefined || matches.length < 2) return byId ?? matches[0];
  throw badRequest(`${matches.length} managers are named ${wanted}`, "use an id from cotal manager list");
}

/** Returns the instance id for a spawn's `on` argument: a remote manager's name, or any manager's id. */
export async function resolveManager(context: RoutingContext, owner: string, on: string): Promise<string> {
  const remote = await findRemote(context, owner, on);
  if (remote?.owner === owner) return remote.instanceId;
  // The space's own managers have no name and no authority row, and any owner may choose one by its instance id, which
  // has the form of a lifecycle UID. An id that has a row here is another owner's remote manager, or a removed one.
  if (LIFECYCLE_UID.test(on) && (await context.state.remote(on)) === undefined) return on;
  throw noManagerError(on);
}

/** Returns `undefined` unless the manager is a remote one that has been removed, and so never returns. */
export async function removedRemote(
  { state, executor }: RoutingContext,
  manager: string,
): Promise<AuthorityRow | undefined> {
  const remote = manager === executor.instanceId ? undefined : await state.remote(manager);
  return remote === undefined || isInForce(remote, Date.now()) ? undefined : remote;
}

export async function listRemotes(context: RoutingContext, caller: Caller): Promise<RemoteManager[]> {
  const describe = async ({ instanceId, name, owner, family, expires }: AuthorityRow): Promise<RemoteManager> => {
    const status = await context.fleet.call(instanceId, "status", null).catch(() => undefined);
    return { instanceId, name, owner, family, expires, status };
  };
  return Promise.all((await visibleRemotes(context, caller.principal.owner)).map(describe));
}

export async function removeRemote(context: RoutingContext, caller: Caller, wanted: string): Promise<RemoveAnswer> {
  if (await actsForAgent(context, caller)) {
    throw notExecuted(ErrorCode.PermissionDenied, "a managed agent cannot remove a manager", "ask its owner");
  }
  const instanceId = (await findRemote(context, caller.principal.owner, wanted))?.instanceId;
  if (instanceId === undefined) throw noManagerError(wanted);
  const names = (await context.state.heldNames()).filter(({ manager }) => manager === instanceId);
  // Revoke the manager's authority, then retire its agents.
  await context.authorities.revoke(instanceId);
  await Promise.all(names.map((row) => retireAndReleaseName(context, row)));
  context.log.info("Removed a remote manager", { instanceId, by: dotForm(caller.principal) });
  return { instanceId, agents: names.map(({ name }) => name) };
}

/** Retires the agents of remote managers that have expired or been removed. This finishes an interrupted removal. */
export async function retireStrandedAgents(context: RoutingContext): Promise<void> {
  const ended = (await context.state.remotes()).filter((remote) => !isInForce(remote, Date.now()));
  if (ended.length === 0) return;
  const ids = new Set(ended.map(({ instanceId }) => instanceId));
  const names = (await context.state.heldNames()).filter(({ manager }) => ids.has(manager));
  await Promise.all(names.map((row) => retireAndReleaseName(context, row)));
}
