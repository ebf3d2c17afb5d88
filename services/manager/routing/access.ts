/**
 * Finds the agent that a request names, and decides whether the caller may use it. The broker has already checked that
 * the caller has the command's capability.
 *
 * Invariants
 * 1. Only an admin reaches another owner's agents. Others get the same error whether or not the agent exists.
 * 2. A managed agent, or a run that one started, may change only the agents that it spawned. Any other run may change
 *    only the agents of runs.
 * 3. `not-found` is definite. If the manager that has the name does not answer, the error is `unavailable`.
 */
import { possibleNames } from "../../../shared/agents/contract/substitute-actor.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import type { AgentRef } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import type { NameRow } from "../../../shared/agents/rows.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient, noAgentError } from "../errors.ts";
import type { Found } from "../host-api.ts";
import type { HostContext } from "../host/context.ts";
import type { SharedState } from "../shared-state.ts";
import type { Authorities } from "./authorities.ts";
import type { Fleet } from "./fleet.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { AgentRegrantArgs } from "../../../shared/identity/contract/managed-identities.ts";
import type { RunManagers } from "./run-managers.ts";

export type RoutingContext = Pick<
  HostContext,
  "space" | "identities" | "executor" | "closing" | "log" | "variables"
> & {
  readonly state: SharedState;
  readonly fleet: Fleet;
  /** Undefined if every manager can take any work. */
  readonly runs?: RunManagers | undefined;
  readonly authorities: Authorities;
  readonly regrant: (args: AgentRegrantArgs) => Promise<unknown>;
  /** The owner of the space's daemons and of its operator. */
  readonly systemOwner: string;
  /** Undefined if this manager runs no agents. */
  readonly workspace: string | undefined;
};

export async function assertAdmin({ state }: RoutingContext, caller: Caller): Promise<void> {
  if ((await state.capabilitiesOf(caller))?.includes(Scope.Admin)) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    "only an admin can access other owners' agents",
    "ask the agent's owner",
  );
}

export async function assertReviewer({ state }: RoutingContext, caller: Caller): Promise<void> {
  const held = (await state.capabilitiesOf(caller)) ?? [];
  if (held.includes(CapabilityName.Review) || held.includes(Scope.Admin)) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    "reading the change of someone else's run needs the capability review",
    grantAdvice(caller.principal, "capability", CapabilityName.Review),
  );
}

/** Whether the caller is a managed agent, or a run that one started. */
export async function actsForAgent(context: RoutingContext, caller: Caller): Promise<boolean> {
  if (isRunActor(caller.principal.actor)) return !(await context.state.isUsersRun(caller));
  const rows = await possibleNameRows(context, caller);
  for (const row of rows) if (await holdsName(context, caller, row)) return true;
  // An agent that has lost its name can still be connected to a broker that was missing, and must not pass for a person.
  return rows.length > 0 && context.state.isRevoked(caller);
}

/** Finds the agent that is making a call. */
export async function locateCaller(context: RoutingContext, caller: Caller): Promise<Found> {
  const rows = await possibleNameRows(context, caller);
  const own = rows.find((row) => "lifecycleUid" in row && row.lifecycleUid === caller.uid);
  return locate(context, caller, { name: own?.name ?? caller.principal.actor, uid: caller.uid });
}

async function possibleNameRows({ state }: RoutingContext, { principal }: Caller): Promise<NameRow[]> {
  const rows = await Promise.all(
    possibleNames(principal.actor).map((name) => state.name(principal.owner, name).read()),
  );
  return rows.filter((row) => row !== undefined);
}

async function holdsName({ identities }: RoutingContext, { principal, uid }: Caller, row: NameRow): Promise<boolean> {
  if (row.state === "released") return false;
  if (row.state !== "claimed" && row.lifecycleUid === uid) return true;
  // The row does not name this UID. A remote manager may have left its agent's UID out, or claimed a person's name, so
  // ask the auth service whether the row's secret belongs to the caller.
  try {
    return (await identities.resume({ ...principal, secretDigest: row.secretDigest })).uid === uid;
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return false;
    throw thrown;
  }
}

export async function readName(context: RoutingContext, caller: Caller, ref: AgentRef): Promise<NameRow> {
  const { name, owner = caller.principal.owner } = ref;
  if (owner !== caller.principal.owner) await assertAdmin(context, caller);
  const row = await context.state.name(owner, name).read();
  if (row === undefined) throw noAgentError(name);
  return row;
}

export async function locate(context: RoutingContext, caller: Caller, ref: AgentRef): Promise<Found> {
  const { manager, agentId, owner, name, state } = await readName(context, caller, ref);
  const found = await context.fleet.call(manager, "find", { agentId, uid: ref.uid }).catch((thrown: unknown) => {
    if (state === "released" && isTransient(thrown)) return null;
    throw thrown;
  });
  // A UID can belong to any agent, so check that it is the named one.
  if (found?.info.owner !== owner || found.info.name !== name) throw noAgentError(name);
  return found;
}

export async function assertMayChange(context: RoutingContext, caller: Caller, agent: Found["info"]): Promise<void> {
  if (agent.spawnedBy === dotForm(caller.principal)) return;
  // A run may change another run's agents, because a fork continues with the agents of the original.
  const isEligible = !isRunActor(caller.principal.actor) || agent.run !== undefined;
  if (isEligible && !(await actsForAgent(context, caller))) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `${caller.principal.actor} may control only the agents that it spawned`,
    `ask the owner of ${agent.name}`,
  );
}
